// Package restorewatch shows the progress of restores, and prompts for a backup if the newest is doubtful.
package restorewatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

const (
	// progressPeriod is the minimum interval between two lines that differ only in their byte counts.
	progressPeriod = 2 * time.Second
	// stallTimeout is how long all restores must be blocked or failing before Follow returns.
	stallTimeout = 3 * time.Second

	continues = `the restore continues in the background: "muster backup restore --status" shows its progress`
)

// ErrBlocked is returned if the remaining restores wait for a user's action.
var ErrBlocked = errors.New("not all data is restored yet; " + continues)

// Follow waits for the restore with an ID, or for all unfinished and failed restores if the ID is empty. Unless quiet is
// set, it prints their progress on standard error. It returns an error unless all data was restored.
func Follow(ctx context.Context, env *command.Env, restoreID string, quiet bool) error {
	client, err := command.Client(env, controlpb.NewRestoreServiceClient)()
	if err != nil {
		return err
	}
	p := printer{out: env.Err, last: make(map[string]shown)}
	if quiet {
		p.out = io.Discard
	}
	for start, active := time.Now(), time.Now(); ; wait.Sleep(ctx, pollDelay(time.Since(start))) {
		r, err := client.ListRestores(ctx, &controlpb.ListRestoresRequest{})
		if err != nil {
			if restoreID != "" || len(p.last) > 0 {
				env.Warn(continues)
			}
			return cmp.Or(ctx.Err(), err)
		}
		views := p.relevant(r, restoreID)
		if len(views) == 0 && restoreID != "" {
			return errors.New("the volume was removed or restored again in the meantime")
		}
		finished := true
		for _, v := range views {
			p.print(v)
			finished = finished && v.GetRestore().GetPhase() >= volume.RestoreDone
			if isAdvancing(v) {
				active = time.Now()
			}
		}
		if finished || time.Since(active) >= stallTimeout {
			warnOfMismatches(ctx, env, views)
			return outcome(views)
		}
	}
}

// pollDelay grows with the duration of a restore, so that polling adds about 1% to it.
func pollDelay(elapsed time.Duration) time.Duration {
	return min(max(elapsed/50, 50*time.Millisecond), 500*time.Millisecond)
}

func isAdvancing(v *controlpb.RestoreView) bool {
	r := v.GetRestore()
	return r.GetPhase() < volume.RestoreDone && r.GetObstacle() == "" && (r.GetErr() == "" || v.GetDoneBytes() > 0)
}

// outcome returns the first failure, or else ErrBlocked if a restore is unfinished.
func outcome(views []*controlpb.RestoreView) (err error) {
	for _, v := range views {
		switch r := v.GetRestore(); {
		case r.GetPhase() == volume.RestoreDone, r.GetPhase() == volume.RestoreCanceled && r.GetAutomatic():
		case r.GetPhase() > volume.RestoreDone:
			return fmt.Errorf("%s was not restored: %s", subject(v), cmp.Or(r.GetErr(), "the restore was canceled"))
		case r.GetObstacle() == "":
			return fmt.Errorf("%s: %s; %s", subject(v), r.GetErr(), continues)
		default:
			err = ErrBlocked
		}
	}
	return err
}

func subject(v *controlpb.RestoreView) string {
	if v.GetRestore().GetId() == "" {
		return "images"
	}
	return "volume " + v.GetName()
}

// printer prints a line whenever the status of a restore changes.
type printer struct {
	out  io.Writer
	last map[string]shown // by subject
}

type shown struct {
	status string
	bytes  int64
	at     time.Time
}

// relevant returns the restores that Follow waits for.
func (p printer) relevant(r *controlpb.ListRestoresResponse, restoreID string) []*controlpb.RestoreView {
	images := cmp.Or(r.GetImages(), &controlpb.RestoreView{Restore: &clusterpb.VolumeRestore{Phase: volume.RestoreDone}})
	return slices.DeleteFunc(append(r.GetVolumes(), images), func(v *controlpb.RestoreView) bool {
		if restoreID != "" {
			return v.GetRestore().GetId() != restoreID
		}
		_, printed := p.last[subject(v)]
		phase := v.GetRestore().GetPhase()
		return !printed && (phase == volume.RestoreDone || phase == volume.RestoreCanceled)
	})
}

func (p printer) print(v *controlpb.RestoreView) {
	r, last := v.GetRestore(), p.last[subject(v)]
	status := volume.DescribeRestore(r)
	if r.GetPhase() == volume.RestoreDone && r.GetCapturedAt() != nil {
		status = fmt.Sprintf("restored on node %s, as of %s", v.GetHostname(), r.GetCapturedAt().AsTime().Local().Format(time.RFC3339))
	}
	if status == last.status && (v.GetDoneBytes() == last.bytes || v.GetTotalBytes() == 0 || time.Since(last.at) < progressPeriod) {
		return
	}
	p.last[subject(v)] = shown{status, v.GetDoneBytes(), time.Now()}
	if v.GetTotalBytes() > 0 {
		status = fmt.Sprintf("downloading to node %s: %s of %s", v.GetHostname(), human.Size(v.GetDoneBytes()), human.Size(v.GetTotalBytes()))
	}
	fmt.Fprintln(p.out, command.Printable(subject(v)+": "+status))
}
