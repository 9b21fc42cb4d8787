package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

var (
	errVanished   = errors.New("the earlier backups are missing")
	errUnverified = errors.New("the backup was stored, but may not be restorable")
)

func classify(err error) clusterpb.BackupAttempt_Failure {
	switch {
	case err == nil:
		return clusterpb.BackupAttempt_FAILURE_UNSPECIFIED
	case errors.Is(err, errVanished):
		return clusterpb.BackupAttempt_FAILURE_VANISHED
	case errors.Is(err, errUnverified):
		return clusterpb.BackupAttempt_FAILURE_UNVERIFIED
	}
	return clusterpb.BackupAttempt_FAILURE_OTHER
}

// failedWith reports whether the last attempt has failed with an error.
func failedWith(status *clusterpb.BackupStatus, err error) bool {
	a := status.GetLastFailure()
	if a.GetFailure() == clusterpb.BackupAttempt_FAILURE_UNSPECIFIED { // state format 4 has only the text
		return status.GetFailures() > 0 && strings.Contains(a.GetErr(), err.Error())
	}
	return status.GetFailures() > 0 && a.GetFailure() == classify(err)
}

// checkPresent returns errVanished if a repository with recorded backups is gone. A backup would create an empty one,
// possibly on the disk below a lost mount.
func (s *Scheduler) checkPresent(ctx context.Context, st *state.State, m *source) error {
	set, _ := state.BackupSet(st, m.name)
	repo, err := repository.Of(st, destination(st), m.name)
	if err != nil || !hasBackups(set) {
		return err
	}
	evidence := repo.GetPath() + "/config"
	if set.GetCheck().GetFailures() > 0 && !failedWith(m.series(st).GetStatus(), errVanished) {
		evidence = repository.PasswordFile(repo) // the user may have moved a damaged repository away
	}
	if found, err := s.cfg.Cluster.Has(ctx, st, evidence); err != nil || found {
		return err
	}
	// The volume's node may still have the mount that the leader has lost.
	if list, err := s.list(ctx, cmp.Or(m.node, s.self(st)), repo); err != nil || len(list) > 0 {
		return err
	}
	return fmt.Errorf(`%w from %s: mount or restore the destination, or repeat "muster swarm backup schedule set" to start without them`,
		errVanished, destination(st).GetDestination())
}

// forgetVanished discards the results of the repositories that are gone, so that their next backups are first ones.
func (s *Scheduler) forgetVanished(ctx context.Context) (found bool, _ error) {
	inv := takeInventory(s.cfg.Store.State())
	for name, sources := range inv.sources {
		for _, m := range sources {
			ready, stop := s.while(ctx, inv.st, m.checkReady)
			vanished := ready.Err() == nil && errors.Is(s.checkPresent(ready, inv.st, m), errVanished)
			stop()
			if !vanished {
				continue
			}
			if err := s.update(ctx, inv.st, name, clearResults); err != nil {
				return false, err
			}
			found = true
			break
		}
	}
	return found, nil
}

func clearResults(set *clusterpb.BackupSet) {
	set.Check, set.Cleanup, set.CleanupDue, set.ReplacedIds, set.Images = nil, nil, false, nil, nil
	for _, series := range set.GetSeries() {
		series.Status = nil
	}
}

// awaitsRepair reports whether a source's last backup is unverified, and no check has passed since.
func (s *source) awaitsRepair(st *state.State) bool {
	set, _ := state.BackupSet(st, s.name)
	return set.GetCheck().GetFailures() > 0 && failedWith(s.series(st).GetStatus(), errUnverified)
}

// verify repeats a failed check after a backup, which may have reused damaged data. Only the first of several scheduled
// backups does, because the check downloads the whole repository. The caller has the repository's lock.
func (s *Scheduler) verify(ctx context.Context, inv *inventory, m *source, scheduled bool) error {
	set, _ := state.BackupSet(inv.st, m.name)
	repo, err := repository.Of(inv.st, destination(inv.st), m.name)
	if err != nil || set.GetCheck().GetFailures() == 0 {
		return err
	}
	a := set.GetCheck().GetLastFailure()
	if !scheduled || !m.awaitsRepair(inv.st) {
		a, err = s.checkLocked(ctx, maintenance{inv, set, repo, cmp.Or(m.node, s.self(inv.st))}, fullPercent)
	}
	if err != nil || a.GetErr() == "" {
		return err
	}
	return fmt.Errorf("%w: repair the repository with restic or move it away, and back up again: its check failed: %s", errUnverified, a.GetErr())
}
