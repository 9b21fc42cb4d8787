package rank

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/volume/held"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
	"github.com/muster/muster/internal/volume/retention"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/volume"
)

// CurrentHolders returns the nodes that have a volume's current data.
func CurrentHolders(v *controlpb.VolumeView) []*controlpb.VolumeHolder {
	return slices.DeleteFunc(slices.Clone(v.GetHolders()), func(h *controlpb.VolumeHolder) bool {
		return !volume.HasData(h.GetVolume()) || volume.Superseded(v.GetVolume(), h.GetNodeId())
	})
}

// IsLost reports whether a volume's current data is only on nodes that are down or gone.
func IsLost(v *controlpb.VolumeView) bool {
	holders := CurrentHolders(v)
	hasData := len(holders) > 0 || len(volume.Missing(v.GetVolume())) > 0
	return hasData && !slices.ContainsFunc(holders, func(h *controlpb.VolumeHolder) bool { return !h.GetDown() })
}

// IsInspected reports whether a list has the snapshots of all of a volume's current directories.
func IsInspected(v *controlpb.VolumeView, list *nodepb.ListVolumeSnapshotsResponse) bool {
	holders := CurrentHolders(v)
	isUnlisted := func(h *controlpb.VolumeHolder) bool { return slices.Contains(list.GetUnreachable(), h.GetHostname()) }
	return list != nil && len(holders) > 0 && !slices.ContainsFunc(holders, isUnlisted)
}

// StandbyDoubt returns the doubt that a standby would have after the loss of its volume.
func StandbyDoubt(s *controlpb.StandbyView) Doubt {
	switch {
	case s.GetObstacle() != "":
		return Blocked
	case s.GetRound().GetConsistency() != snapshothook.Frozen:
		return Torn
	}
	return ""
}

func (a assessor) standby() []Copy {
	s := a.View.GetStandby()
	if s.GetRound() == nil {
		return nil
	}
	c := Copy{Kind: Standby, Label: string(Standby), At: s.GetRound().GetCapturedAt().AsTime(), Doubt: Mirror}
	if IsLost(a.View) {
		c.Doubt = StandbyDoubt(s)
	}
	return []Copy{c}
}

func (a assessor) isSuperseded(s *nodepb.VolumeSnapshot) bool {
	return held.IsSuperseded(s) || volume.Superseded(a.View.GetVolume(), s.GetNodeId())
}

// followsHold reports whether data from a time may have the damage against which a snapshot is held. That ends when the
// volume gets a new directory, as in a restore.
func (a assessor) followsHold(at time.Time) bool {
	created := slices.Collect(maps.Values(a.Repositories[a.Name].CreatedAt))
	for _, h := range CurrentHolders(a.View) {
		created = append(created, h.GetVolume().GetCreatedAt().AsTime())
	}
	return slices.ContainsFunc(a.holds(), func(heldAt time.Time) bool {
		isReplaced := slices.ContainsFunc(created, func(t time.Time) bool { return t.After(heldAt) && !t.After(at) })
		return at.After(heldAt) && !isReplaced
	})
}

// holds returns the times of the volume's held snapshots.
func (a assessor) holds() (times []time.Time) {
	for _, s := range a.Snapshots {
		if s.GetHeld() && !a.isSuperseded(s) {
			times = append(times, s.GetCreatedAt().AsTime())
		}
	}
	if recorded := a.newest[a.Name].GetHeldSince(); recorded != nil && !a.Inspected {
		times = append(times, recorded.AsTime())
	}
	return times
}

// snapshots returns the volume's snapshots, oldest first.
func (a assessor) snapshots(backups []Copy) (copies []Copy) {
	byTime := func(x, y *nodepb.VolumeSnapshot) int {
		return x.GetCreatedAt().AsTime().Compare(y.GetCreatedAt().AsTime())
	}
	for _, s := range slices.SortedStableFunc(slices.Values(a.Snapshots), byTime) {
		c := Copy{
			Kind: Snapshot, ID: s.GetId(), Label: cmp.Or(s.GetName(), s.GetId()), NodeID: s.GetNodeId(), At: s.GetCreatedAt().AsTime(),
			SizeBytes: s.GetSizeBytes(), diskBytes: s.GetSizeBytes(), Group: s.GetGroup(), Doubt: a.snapshotDoubt(s),
		}
		if c.Doubt == "" && !a.Repositories[a.Name].AllowShrink && hasShrunk(c, slices.Concat(backups, copies)) {
			c.Doubt = Shrunk
		}
		copies = append(copies, c)
	}
	return copies
}

func (a assessor) snapshotDoubt(s *nodepb.VolumeSnapshot) Doubt {
	isOmitted := func(name string) bool { return !slices.Contains(s.GetGroup(), name) }
	switch {
	case a.isSuperseded(s):
		return Superseded
	case len(CurrentHolders(a.View)) > 1:
		return Separate
	case slices.ContainsFunc(a.newest[a.Name].GetGroup(), isOmitted):
		return Incomplete
	case s.GetConsistency() == snapshothook.Unprepared:
		return Torn
	case a.followsHold(s.GetCreatedAt().AsTime()):
		return AfterHold
	}
	return ""
}

// hasShrunk reports whether a snapshot takes far less disk space than the last earlier copy without a doubt.
func hasShrunk(snapshot Copy, others []Copy) bool {
	for _, c := range newestFirst(others) {
		if c.Doubt == "" && c.At.Before(snapshot.At) {
			return retention.IsFarSmaller(&nodepb.RepositoryBackup{SizeBytes: c.diskBytes}, &nodepb.RepositoryBackup{SizeBytes: snapshot.diskBytes})
		}
	}
	return false
}
