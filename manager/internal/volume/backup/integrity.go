package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

var (
	errVanished     = errors.New("the earlier backups are missing")
	errUnverified   = errors.New("the backup was stored, but may not be restorable")
	errInconclusive = errors.New("the repository could not be read")
)

func classify(err error) clusterpb.BackupAttempt_Failure {
	switch {
	case err == nil:
		return clusterpb.BackupAttempt_FAILURE_UNSPECIFIED
	case errors.Is(err, errVanished):
		return clusterpb.BackupAttempt_FAILURE_VANISHED
	case errors.Is(err, errUnverified):
		return clusterpb.BackupAttempt_FAILURE_UNVERIFIED
	case errors.Is(err, errInconclusive):
		return clusterpb.BackupAttempt_FAILURE_INCONCLUSIVE
	case isUnreadable(err):
		return clusterpb.BackupAttempt_FAILURE_UNREADABLE_BACKUP
	}
	return clusterpb.BackupAttempt_FAILURE_OTHER
}

// failedWith reports whether the last attempt has failed with an error.
func failedWith(status *clusterpb.BackupStatus, err error) bool {
	a := status.GetLastFailure()
	if a.GetFailure() == clusterpb.BackupAttempt_FAILURE_UNSPECIFIED { // the state format lacks the code
		return status.GetFailures() > 0 && strings.Contains(a.GetErr(), err.Error())
	}
	return status.GetFailures() > 0 && a.GetFailure() == classify(err)
}

// isDamaged reports whether a check has found damage that new backups can share, and none has passed since.
func isDamaged(set *clusterpb.BackupSet) bool {
	return set.GetCheck().GetFailures() > 0 && !failedWith(set.GetCheck(), errInconclusive) && !hasUnreadable(set)
}

// checkResult marks the error of a check that has found no damage. Such a check does not refute earlier damage.
func checkResult(set *clusterpb.BackupSet, err error) error {
	switch {
	case err == nil || errdefs.IsDataLoss(err) || errdefs.IsNotFound(err):
		return err
	case isDamaged(set):
		return fmt.Errorf("an earlier check has found damage, and this one did not finish: %w", err)
	case hasUnreadable(set):
		return fmt.Errorf("an earlier check has found that %w, and this one did not finish: %w", restic.ErrUnreadable, err)
	}
	return fmt.Errorf("%w: %w", errInconclusive, err)
}

// checkFinding advises a repair only for damage.
func checkFinding(set *clusterpb.BackupSet) *clusterpb.Finding {
	f := failureFinding(set.GetName(), whypb.Cause_CAUSE_BACKUP_CHECK_FAILED, "the check of the backups", set.GetCheck())
	switch {
	case hasUnreadable(set):
		f.Remedy = "New backups are not affected. Put back or delete the file, and repeat the check: muster volume backups check " + set.GetName()
	case !isDamaged(set):
		finding.Rate(f, finding.Unproven)
		f.Remedy = "No damage was found, and the leader keeps trying. To repeat the check now: muster volume backups check " + set.GetName()
	}
	return f
}

func cleanupFinding(set *clusterpb.BackupSet) *clusterpb.Finding {
	f := failureFinding(set.GetName(), whypb.Cause_CAUSE_BACKUP_CLEANUP_FAILED, "the cleanup of the backups", set.GetCleanup())
	if failedWith(set.GetCleanup(), restic.ErrUnreadable) {
		f.Remedy = "No backup expires until you put back or delete the file, and repeat the check: muster volume backups check " + set.GetName()
	}
	return f
}

// checkPresent returns errVanished if a repository with recorded backups is gone. A backup would create an empty one,
// possibly on the disk below a lost mount. The backups of a removed volume do not count for a new one with its name.
func (s *Scheduler) checkPresent(ctx context.Context, st *state.State, m *source) error {
	set, _ := state.BackupSet(st, m.name)
	repo, err := repository.Of(st, destination(st), m.name)
	if err != nil || !hasBackups(set) || predatesVolume(st, set) {
		return err
	}
	evidence := repo.GetPath() + "/config"
	needsRepair := isDamaged(set) || hasUnreadable(set)
	if needsRepair && !failedWith(m.series(st).GetStatus(), errVanished) {
		evidence = repository.PasswordFile(repo) // the user may have moved a damaged repository away
	}
	if found, err := s.cfg.Cluster.Has(ctx, st, evidence); err != nil || found {
		return err
	}
	// The volume's node may still have the mount that the leader has lost. And a new key has no repository yet, so the
	// last backup is in a former one.
	isEvidence := func(b *nodepb.RepositoryBackup) bool {
		return !b.GetFormerKey() || b.GetId() == lastBackup(set).GetStatus().GetLastSuccess().GetName() || state.ImageBackedUp(st, b.GetImageDigest())
	}
	if list, err := s.list(ctx, cmp.Or(m.node, s.self(st)), repo); err != nil || slices.ContainsFunc(list, isEvidence) {
		return err
	}
	return fmt.Errorf(`%w from %s: mount or restore the destination, or run "muster backup setup --force" (or repeat "schedule set") to start without them`,
		errVanished, destination(st).GetDestination())
}

// predatesVolume reports whether a set's last backup is older than the volume that has its name now.
func predatesVolume(st *state.State, set *clusterpb.BackupSet) bool {
	v, exists := st.Volume(set.GetName())
	return exists && lastBackup(set).GetStatus().GetLastSuccess().GetAt().AsTime().Before(v.GetCreatedAt().AsTime())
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
		series.Test = nil
		series.Status = nil
	}
}

// awaitsRepair reports whether a source's last backup is unverified, and no check has passed since.
func (s *source) awaitsRepair(st *state.State) bool {
	set, _ := state.BackupSet(st, s.name)
	return isDamaged(set) && failedWith(s.series(st).GetStatus(), errUnverified)
}

// verify repeats the check of a damaged repository after a backup, which may have reused its data. Only the first of
// several scheduled backups does, because the check downloads everything. An unreadable backup affects no other, so
// only a user's backup repeats that check. The caller has the repository's lock.
func (s *Scheduler) verify(ctx context.Context, inv *inventory, m *source, scheduled bool) error {
	set, _ := state.BackupSet(inv.st, m.name)
	repo, err := repository.Of(inv.st, destination(inv.st), m.name)
	needsCheck := isDamaged(set) || hasUnreadable(set) && !scheduled
	if err != nil || !needsCheck {
		return err
	}
	a := set.GetCheck().GetLastFailure()
	if !scheduled || !m.awaitsRepair(inv.st) {
		a, err = s.checkLocked(ctx, maintenance{inv, set, repo, cmp.Or(m.node, s.self(inv.st))}, fullPercent)
	}
	isIntact := a.GetErr() == "" || a.GetFailure() == clusterpb.BackupAttempt_FAILURE_UNREADABLE_BACKUP
	if err != nil || isIntact {
		return err
	}
	return fmt.Errorf("%w: repair the repository with restic or move it away, and back up again: its check failed: %s", errUnverified, a.GetErr())
}
