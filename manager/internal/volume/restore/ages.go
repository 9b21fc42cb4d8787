package restore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const (
	// A slow destination must not delay a recovery by more than agesTimeout. Each listing is a restic process.
	agesTimeout      = 10 * time.Second
	parallelListings = 4
)

// Ages describes the backup that each automatic restore in a state would select now. If a repository cannot be read in
// time, it describes the last backup that the state records. Doubtful backups come first, because the caller may
// shorten the lines. doubts has the candidates for those volumes.
func Ages(ctx context.Context, st *state.State, list lister, now time.Time) (lines, doubts []string) {
	ctx, cancel := context.WithTimeout(ctx, agesTimeout)
	defer cancel()
	var names []string
	for v := range st.Volumes() {
		if volume.Restoring(v) && v.GetRestore().GetAutomatic() {
			names = append(names, v.GetId())
		}
	}
	listings, errs := make([]listing, len(names)), make([]error, len(names))
	var running errgroup.Group
	running.SetLimit(parallelListings)
	for i, name := range names {
		running.Go(func() error {
			listings[i], errs[i] = readListing(ctx, st, name, list)
			return nil
		})
	}
	_ = running.Wait() // the errors are in errs
	c := make(catalog)
	for i, name := range names {
		if errs[i] == nil {
			c[name] = listings[i]
		}
	}
	var doubtful []string
	for i, name := range names {
		set, err := c.newest(name)
		var note string
		age := "no usable backup was found"
		switch recorded := state.VolumeBackupStatus(st, name).GetLastSuccess().GetAt(); {
		case err == nil:
			age = strings.TrimSuffix(describeAge(set[name].GetAt().AsTime(), now)+", "+verdict(set[name]), ", ")
		case errs[i] == nil && c[name].startsEmpty(st, name):
			age = startsEmptyReason
		case errs[i] != nil && recorded != nil:
			age = describeAge(recorded.AsTime(), now) + " or later; the repository could not be read"
			note = recordedDoubt(st, name, now)
		case errs[i] != nil:
			age = "unknown; the repository could not be read"
		}
		if differences := c.mismatch(st, name, set[name]); differences != "" {
			age += "; warning: " + differences
		}
		if candidates := c.choice(st, name, now); candidates != nil {
			note = candidates.describe(&controlpb.StartRestoreRequest{Name: name})
		}
		if note != "" {
			doubts = append(doubts, "volume "+name+": "+note)
			doubtful = append(doubtful, name+": "+age+"; warning: "+note)
		} else {
			lines = append(lines, name+": "+age)
		}
	}
	return append(doubtful, lines...), doubts
}

func describeAge(at, now time.Time) string {
	return fmt.Sprintf("%s (%s ago)", at.Format(time.RFC3339), now.Sub(at).Round(time.Second))
}
