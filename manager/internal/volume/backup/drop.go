package backup

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// mayDrop reports whether a source can have a drop after a backup of the given size. It spares most backups a listing.
func mayDrop(set *clusterpb.BackupSet, s *source, sizeBytes, files int64) bool {
	series := state.BackupSeriesOf(set, s.copy)
	previous := series.GetStatus().GetLastSuccess()
	smaller := sizeBytes < previous.GetSizeBytes() || files < previous.GetFiles()
	return s.name != state.ImageBackups && (smaller || previous == nil || series.GetDrop() != nil)
}

// recordDrops stores the drops that a repository's list has, for the findings.
func (s *Scheduler) recordDrops(ctx context.Context, inv *inventory, name string, list []*nodepb.RepositoryBackup) error {
	assess := func(set *clusterpb.BackupSet) {
		for _, m := range inv.sources[name] {
			if series := state.BackupSeriesOf(set, m.copy); series != nil {
				series.Drop = inv.history(set, m, list).Drop()
			}
		}
	}
	old, _ := state.BackupSet(s.cfg.Store.State(), name)
	next := proto.CloneOf(old)
	if assess(next); proto.Equal(old, next) {
		return nil
	}
	return s.update(ctx, inv.st, name, assess)
}

// drops returns the largest drop of each current copy of a volume that has one.
func (inv *inventory) drops(name string, list []*nodepb.RepositoryBackup) (drops []*clusterpb.BackupDrop) {
	set, _ := state.BackupSet(inv.st, name)
	for _, s := range inv.sources[name] {
		if drop := unaccepted(set, inv.history(set, s, list)); drop != nil {
			drops = append(drops, drop)
		}
	}
	return drops
}

// unaccepted returns the drop that makes a copy's newest backup doubtful, or nil.
func unaccepted(set *clusterpb.BackupSet, h retention.History) *clusterpb.BackupDrop {
	return cmp.Or(h.Drop(), h.DropAcrossCopies(repository.CreationTimes(set)))
}

// dropAfter returns the drop that a volume has after a requested backup, or nil. before is the inventory from before
// that backup. An error is not the backup's failure: the cleanup repeats the comparison, and reports it.
func (s *Scheduler) dropAfter(ctx context.Context, before *inventory, nodeID string, r *nodepb.RepositoryResult) *clusterpb.BackupDrop {
	set, _ := state.BackupSet(before.st, r.GetName())
	for _, m := range before.on(nodeID, []string{r.GetName()}) {
		if !mayDrop(set, m, r.GetBackup().GetSizeBytes(), r.GetBackup().GetFiles()) {
			continue
		}
		inv := takeInventory(s.cfg.Store.State())
		set, _ := state.BackupSet(inv.st, m.name)
		list, _ := s.listVolume(ctx, inv.st, m.name)
		if drop := inv.history(set, m, list).Drop(); drop != nil {
			_ = s.recordDrops(ctx, inv, m.name, list)
			return drop
		}
	}
	return nil
}

// AcceptVolumeBackups accepts all drops up to a volume's newest backup. The held backups expire with the next backup.
func (s *Scheduler) AcceptVolumeBackups(r *backuppb.AcceptVolumeBackupsRequest, out backuppb.VolumeBackupService_AcceptVolumeBackupsServer) error {
	ctx, name, inv := out.Context(), r.GetName(), takeInventory(s.cfg.Store.State())
	if err := feature.BackupRetention.Require(inv.st.Cluster(), "accepting a smaller backup"); err != nil {
		return err
	}
	if err := s.checkExists(ctx, name); err != nil {
		return err
	}
	list, err := s.listVolume(ctx, inv.st, name)
	if err != nil {
		return err
	}
	if len(inv.sources[name]) == 0 || name == state.ImageBackups {
		return errtext.Preconditionf("no current copy of a volume has the backups of %s: there is nothing to accept", label(name))
	}
	drops := inv.drops(name, list)
	err = s.update(ctx, inv.st, name, func(set *clusterpb.BackupSet) {
		for _, m := range inv.sources[name] {
			series, h := state.BackupSeriesOf(set, m.copy), inv.history(set, m, list)
			if unaccepted(set, h) != nil {
				series.AcceptedAt = h.Newest().GetAt()
			}
			if series != nil {
				series.Drop = nil
			}
		}
	})
	if err == nil && len(drops) > 0 {
		_ = s.nodes.StoreMarks(ctx, s.cfg.Store.State(), s.cfg.Self, name) // a job repeats it after an error
	}
	for ; err == nil && len(drops) > 0; drops = drops[1:] {
		err = out.Send(&backuppb.AcceptVolumeBackupsResponse{Drop: drops[0]})
	}
	if err != nil {
		return err
	}
	dismissed, err := s.dismissFailures(ctx, inv, name, list)
	if err != nil || dismissed == 0 {
		return err
	}
	return out.Send(&backuppb.AcceptVolumeBackupsResponse{DismissedFailures: uint32(dismissed)})
}

// dropFindings reports the drops of a volume's current copies, even if the volume has no schedule.
func (inv *inventory) dropFindings(name string) (found []*clusterpb.Finding) {
	for _, s := range inv.sources[name] {
		drop := s.series(inv.st).GetDrop()
		if drop == nil || s.policy.GetAllowShrink() {
			continue
		}
		f := newFinding(name, whypb.Cause_CAUSE_VOLUME_BACKUP_SHRUNK, fmt.Sprintf("volume %s may have lost data: %s, and is held", name, retention.Describe(drop)))
		f.Key, f.StartedAt = s.node.GetId(), drop.GetAfter().GetAt()
		f.Remedy = finding.Remedy(f, finding.Args{Backup: fmt.Sprintf("%.8s", drop.GetBefore().GetName())})
		found = append(found, f)
	}
	return found
}
