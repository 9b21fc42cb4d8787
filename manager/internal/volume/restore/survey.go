package restore

import (
	"context"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/volume/exposure"
	"github.com/muster/muster/raftstore/state"
)

// surveyTimeout limits the listing of one repository for a status.
const surveyTimeout = time.Minute

// Survey completes volumes with their backups, as a restore would read them now.
func (s *Restorer) Survey(ctx context.Context, st *state.State, volumes []exposure.Volume) {
	listings := make([]listing, len(volumes))
	eachVolume := func(f func(i int, name string)) {
		var running errgroup.Group
		running.SetLimit(parallelListings)
		for i, v := range volumes {
			running.Go(func() error {
				f(i, v.View.GetVolume().GetSpec().GetName())
				return nil
			})
		}
		_ = running.Wait() // the volumes have the errors
	}
	eachVolume(func(i int, name string) { listings[i], volumes[i].Err = s.listRecorded(ctx, st, name) })
	c := make(catalog)
	for i, v := range volumes {
		if v.Err == nil {
			c[v.View.GetVolume().GetSpec().GetName()] = listings[i]
		}
	}
	repositories := c.withSettings(st)
	eachVolume(func(i int, name string) {
		volumes[i].Repositories, volumes[i].HasFiles = repositories, s.hasUnsavedFiles(ctx, st, c, name)
		newest, _ := c.newest(name) // the ranking reports a volume without a backup
		volumes[i].Mismatched = c.mismatch(st, name, newest[name]) != ""
	})
}

// listRecorded reads a volume's repository, unless the state has no record of it.
func (s *Restorer) listRecorded(ctx context.Context, st *state.State, name string) (listing, error) {
	if _, recorded := state.BackupSet(st, name); !recorded {
		return listing{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	l, err := s.list(ctx, st, s.cfg.Store.ID(), name)
	if err != nil && !errdefs.IsNotFound(err) {
		return listing{}, err
	}
	return l, catalog{name: l}.checkReadable()
}
