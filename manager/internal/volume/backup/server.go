package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/internal/wait"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

const (
	backupsPerResponse = 100
	// cleanupTimeout limits how long a listing waits for the deletion of backups that have just expired.
	cleanupTimeout = 10 * time.Second
)

// ListVolumeBackups lists a repository, or the last backup of each volume.
func (s *Scheduler) ListVolumeBackups(r *backuppb.ListVolumeBackupsRequest, out backuppb.VolumeBackupService_ListVolumeBackupsServer) (err error) {
	var found []*backuppb.VolumeBackup
	var unreadable []string
	if r.GetName() == "" {
		found = lastBackups(s.cfg.Store.State())
	} else if found, unreadable, err = s.backupsOf(out.Context(), r.GetName()); err != nil {
		return err
	}
	addTestResults(s.cfg.Store.State(), found, r.GetName() == "")
	for page := range slices.Chunk(found, backupsPerResponse) {
		if err := out.Send(&backuppb.ListVolumeBackupsResponse{Backups: page}); err != nil {
			return err
		}
	}
	if len(unreadable) == 0 {
		return nil
	}
	return out.Send(&backuppb.ListVolumeBackupsResponse{UnreadableIds: unreadable})
}

func lastBackups(st *state.State) (found []*backuppb.VolumeBackup) {
	for set := range state.BackupSets(st) {
		if series := lastBackup(set); series != nil {
			b := backupOf(series.GetStatus().GetLastSuccess())
			if path := series.GetLabels()[project.Label]; path != "" { // the name of a copy in another stack depends on it
				b.VolumeSpec = &clusterpb.VolumeSpec{Name: set.GetName(), Labels: map[string]string{project.Label: path}}
			}
			found = append(found, &backuppb.VolumeBackup{
				Name: set.GetName(), Backup: b, Former: !currentSeries(st, set)[series.GetId()],
				Stack: series.GetLabels()[stack.Label],
			})
		}
	}
	return found
}

func (s *Scheduler) backupsOf(ctx context.Context, name string) (found []*backuppb.VolumeBackup, unreadable []string, _ error) {
	st := s.cfg.Store.State()
	repo, err := repository.ToRead(st, name)
	if err != nil {
		return nil, nil, err
	}
	s.awaitCleanup(ctx, name)
	list, unreadable, err := s.listWithUnreadable(ctx, s.self(st), repo)
	if err == nil && len(list) == 0 && !isKnown(st, name) {
		err = errdefs.ErrNotFound.WithMessage(fmt.Sprintf("no volume %s, and no backup of one", text.Quote(name)))
	}
	if err != nil {
		return nil, nil, err
	}
	s.confirmListed(ctx, st, name, list)
	// The list is needed most when something is broken, so an error only omits the reasons.
	found, _ = s.explain(ctx, takeInventory(s.cfg.Store.State()), name, list)
	return found, unreadable, nil
}

// explain describes backups. Unless it fails, each backup of a volume has the reasons why it stays.
func (s *Scheduler) explain(ctx context.Context, inv *inventory, name string, list []*nodepb.RepositoryBackup) ([]*backuppb.VolumeBackup, error) {
	found := describe(inv.st, name, list)
	if name == state.ImageBackups {
		return found, nil
	}
	kept, err := s.planRetention(ctx, inv, name, list)
	if err != nil {
		return found, err
	}
	for _, b := range found {
		for _, reason := range kept[b.GetBackup().GetId()] {
			b.Reasons = append(b.Reasons, string(reason))
		}
		if len(b.GetReasons()) == 0 {
			b.Reasons = []string{"expired"}
		}
	}
	return found, nil
}

func (s *Scheduler) awaitCleanup(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	for {
		st := s.cfg.Store.State()
		set, _ := state.BackupSet(st, name)
		if !set.GetCleanupDue() || set.GetCleanup().GetFailures() > 0 || checkUnread(st, name) != nil || !wait.Sleep(ctx, pollPeriod/10) {
			return
		}
	}
}

func isKnown(st *state.State, name string) bool {
	_, recorded := state.BackupSet(st, name)
	return recorded || name == state.ImageBackups || volumeapi.Named(st, name) != nil
}

func describe(st *state.State, name string, list []*nodepb.RepositoryBackup) (found []*backuppb.VolumeBackup) {
	set, _ := state.BackupSet(st, name)
	current, of := currentSeries(st, set), origins(st, name, list)
	for _, b := range list {
		text.CleanMessage(b)
		b.VolumeSpec = nil // its labels may be large, and only a restore needs them
		found = append(found, &backuppb.VolumeBackup{Name: name, Backup: b, Former: name != state.ImageBackups && !current[b.GetSeries()]})
		found[len(found)-1].OtherCluster = of[b.GetId()] == lineage.Other
	}
	return found
}

// checkExists returns NotFound for a name that neither the state nor the destination has.
func (s *Scheduler) checkExists(ctx context.Context, name string) (err error) {
	if !isKnown(s.cfg.Store.State(), name) {
		_, _, err = s.backupsOf(ctx, name)
	}
	return err
}

// CheckVolumeBackups verifies all data of a repository.
func (s *Scheduler) CheckVolumeBackups(r *backuppb.CheckVolumeBackupsRequest, out backuppb.VolumeBackupService_CheckVolumeBackupsServer) error {
	if err := s.checkExists(out.Context(), r.GetName()); err != nil {
		return err
	}
	a, err := s.check(out.Context(), r.GetName(), fullPercent)
	if err != nil {
		return err
	}
	s.confirmAll(out.Context(), takeInventory(s.cfg.Store.State()), r.GetName())
	if a.GetErr() != "" {
		return errtext.Preconditionf("the check of the backups of %s failed: %s", label(r.GetName()), a.GetErr())
	}
	return out.Send(&backuppb.CheckVolumeBackupsResponse{Attempt: a})
}

// RemoveVolumeBackups deletes backups. Once no former copy has any, it also deletes the series of those copies.
func (s *Scheduler) RemoveVolumeBackups(r *backuppb.RemoveVolumeBackupsRequest, out backuppb.VolumeBackupService_RemoveVolumeBackupsServer) error {
	if r.GetFormer() == (len(r.GetIds()) > 0) {
		return errdefs.ErrInvalidArgument.WithMessage("specify either backup IDs or --former")
	}
	if err := s.checkExists(out.Context(), r.GetName()); err != nil {
		return err
	}
	return s.maintain(out.Context(), s.cleanups, r.GetName(), func(ctx context.Context, m maintenance) error {
		list, err := s.list(ctx, s.self(m.st), m.repo)
		if err != nil {
			return err
		}
		found, err := s.explain(ctx, m.inventory, r.GetName(), list)
		if err != nil && (r.GetFormer() || !r.GetForce()) {
			return fmt.Errorf("cannot determine which backups are held (to delete some anyway, specify their IDs and --force): %w", err)
		}
		ids, err := selectBackups(found, r)
		var withheld error
		if r.GetFormer() {
			ids, withheld = ownOnly(m.st, r.GetName(), list, ids, time.Now())
		}
		if err == nil && len(ids) > 0 {
			err = s.prune(ctx, m, list, ids)
		}
		if err == nil {
			left := slices.DeleteFunc(slices.Clone(list), func(b *nodepb.RepositoryBackup) bool { return slices.Contains(ids, b.GetId()) })
			err = cmp.Or(s.recordDrops(ctx, m.inventory, r.GetName(), left), s.unlinkPassed(ctx, m.st, r.GetName(), ids))
		}
		remains := func(b *backuppb.VolumeBackup) bool {
			return b.GetFormer() && !slices.Contains(ids, b.GetBackup().GetId())
		}
		if err == nil && r.GetName() != state.ImageBackups && !slices.ContainsFunc(found, remains) {
			current := currentSeries(m.st, m.set)
			err = s.update(ctx, m.st, r.GetName(), func(set *clusterpb.BackupSet) {
				set.Series = slices.DeleteFunc(set.GetSeries(), func(series *clusterpb.BackupSeries) bool { return !current[series.GetId()] })
			})
		}
		for ; err == nil && len(ids) > 0; ids = ids[1:] {
			err = out.Send(&backuppb.RemoveVolumeBackupsResponse{Id: ids[0]})
		}
		return cmp.Or(err, withheld)
	})
}

// removalRisk returns the reason why a backup may have the last good data, or "".
func removalRisk(b *backuppb.VolumeBackup) string {
	if slices.Contains(b.GetReasons(), string(retention.Held)) {
		return "is held, because of a backup that is empty or far smaller"
	}
	if slices.Contains(b.GetReasons(), string(retention.Tested)) && mark.Find(b.GetBackup(), mark.Held) != nil {
		return "is the last that passed its test, and a later test has failed"
	}
	return ""
}

// selectBackups returns the IDs that a request selects. A named backup, or a part of a held capture, must be selected
// explicitly. A backup with a [removalRisk] also needs force.
func selectBackups(found []*backuppb.VolumeBackup, r *backuppb.RemoveVolumeBackupsRequest) (ids []string, _ error) {
	matches := make(map[string]int)
	prefixes := slices.Compact(slices.Sorted(slices.Values(r.GetIds())))
	for _, b := range found {
		selected := r.GetFormer() && b.GetFormer() && b.GetBackup().GetName() == "" &&
			!slices.Contains(b.GetReasons(), string(retention.Group)) && removalRisk(b) == ""
		for _, prefix := range prefixes {
			if prefix != "" && retention.Matches(b.GetBackup(), prefix) {
				matches[prefix]++
				selected = true
			}
		}
		if !selected {
			continue
		}
		if risk := removalRisk(b); risk != "" && !r.GetForce() {
			return nil, errtext.Preconditionf("the last good data of volume %s may be lost: backup %.8s %s: add --force to delete anyway",
				r.GetName(), b.GetBackup().GetId(), risk)
		}
		ids = append(ids, b.GetBackup().GetId())
	}
	for _, prefix := range prefixes {
		if matches[prefix] == 0 {
			return nil, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("no backup %s of %s", text.Quote(prefix), label(r.GetName())))
		}
		if matches[prefix] > 1 && retention.ValidateName(prefix) != nil { // a name selects the backups of all copies
			return nil, fmt.Errorf("%d backups have the ID prefix %s: use more digits: %w", matches[prefix], text.Quote(prefix), errdefs.ErrInvalidArgument)
		}
	}
	return ids, nil
}

// GetVolumeBackupKey returns the settings with which restic opens a repository.
func (s *Scheduler) GetVolumeBackupKey(ctx context.Context, r *backuppb.GetVolumeBackupKeyRequest) (*backuppb.GetVolumeBackupKeyResponse, error) {
	if err := s.checkExists(ctx, r.GetName()); err != nil {
		return nil, err
	}
	st := s.cfg.Store.State()
	repo, err := repository.Of(st, destination(st), r.GetName())
	if err != nil {
		return nil, err
	}
	location, _, err := restic.Location(repo)
	return &backuppb.GetVolumeBackupKeyResponse{Repository: location, Password: repo.GetPassword()}, err
}
