package state

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/movekind"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
)

// Standby returns the node that is ordered to keep a volume's standby, and its last complete round. Either may be nil.
func Standby(s *State, name string) (*clusterpb.Node, *clusterpb.StandbyRound) {
	v, _ := s.Volume(name)
	n, _ := s.Node(v.GetStandby().GetTarget())
	if round := volume.StandbyReport(v, n).GetStandby(); round.GetCaptureId() != "" {
		return n, round
	}
	return n, nil
}

// FenceArmed reports whether both nodes of a volume's standby take part in its current lease, which an automatic failover
// requires. The obstacle is the source's reason why a writer cannot be fenced. It is empty if a report is only missing.
func FenceArmed(s *State, name string) (armed bool, obstacle string) {
	return objectsOf(s).fenceArmed(name)
}

func (o *objects) fenceArmed(name string) (armed bool, obstacle string) {
	v, _ := o.Volume(name)
	source, target := o.leaseReports(v)
	confirmed := source != nil && target != nil
	return confirmed && source.GetObstacle() == "" && !o.leaseWaived(name), source.GetObstacle()
}

// leaseReports returns both nodes' reports for the current lease of a volume. Either may be nil.
func (o *objects) leaseReports(v *clusterpb.Volume) (source, target *clusterpb.VolumeFence) {
	sourceNode, _ := o.nodes.get(v.GetStandby().GetSource())
	targetNode, _ := o.nodes.get(v.GetStandby().GetTarget())
	epoch := o.cluster.one().GetRecovery().GetEpoch()
	return lease.SourceReport(v, sourceNode, epoch), lease.Report(v, targetNode, epoch)
}

// keepFenceReport stores a node's last report in the record of its missing copy, so that the volume can still fail over.
func (tx *tx) keepFenceReport(v *clusterpb.Volume, n *clusterpb.Node, c *clusterpb.VolumeCopy) {
	settings := tx.cluster.one()
	report := lease.Report(v, n, settings.GetRecovery().GetEpoch())
	if report == nil || c.GetSuperseded() || !feature.LastRound.In(settings) {
		return
	}
	c.Fence, c.LostAt = report, timestamppb.New(tx.now)
	if lifecycle.Down(n) {
		c.LostAt = timestamppb.New(lease.LastHeartbeat(n))
	}
	if feature.FencedAge.In(settings) { // the node's status is about to be deleted
		c.LostAt = timestamppb.New(c.GetLostAt().AsTime().Add(lease.Overrun(n)))
	}
}

// LeaseWaived reports whether either node of a volume's standby has waived its current lease.
func LeaseWaived(s *State, name string) bool { return objectsOf(s).leaseWaived(name) }

func (o *objects) leaseWaived(name string) bool {
	v, _ := o.Volume(name)
	source, target := o.leaseReports(v)
	return source.GetWaived() || target.GetWaived()
}

// LeaseExtended reports whether the writers of a volume may still hold the lease that was extended for a planned stop.
func LeaseExtended(s *State, name string) bool { return objectsOf(s).leaseExtended(name) }

func (o *objects) leaseExtended(name string) bool {
	v, _ := o.Volume(name)
	source, target := o.leaseReports(v)
	ended := source.GetEndedExtension() == v.GetLeaseExtension() || target.GetEndedExtension() == v.GetLeaseExtension()
	return lease.Of(v) > 0 && v.GetLeaseExtension() > 0 && !ended
}

// SetLeaseExtension starts or clears the extension of a volume's lease, unless the record has changed.
func SetLeaseExtension(v *clusterpb.Volume, extended bool) *raftpb.Change {
	status := &raftpb.SetVolumeStatus_LeaseExtension{LeaseExtension: extended}
	return SetVolumeStatus(&raftpb.SetVolumeStatus{Name: v.GetId(), Version: new(v.GetVersion()), Status: status})
}

// standbyWarnings names the standbys that can replace the volumes of a node, and the standbys that are lost with it.
func standbyWarnings(s *State, removed *clusterpb.Node) (warnings []string) {
	for v := range s.Volumes() {
		if v.GetStandby().GetSource() == removed.GetId() && LeaseExtended(s, v.GetId()) {
			warnings = append(warnings, lease.ExtendedWarning(v.GetId()))
		}
		switch n, round := Standby(s, v.GetId()); {
		case round == nil:
		case n.GetId() == removed.GetId():
			warnings = append(warnings, fmt.Sprintf(`volume %s loses its standby: "muster volume update --standby NODE %[1]s" creates another`, v.GetId()))
		case v.GetStandby().GetSource() == removed.GetId() && volume.On(removed, v.GetId()) != nil:
			warnings = append(warnings, fmt.Sprintf(`volume %s has a standby from %s on node %s: "muster volume failover %[1]s" switches to it`,
				v.GetId(), round.GetCapturedAt().AsTime().Format(time.RFC3339), lifecycle.NodeName(n)))
		}
	}
	return warnings
}

// startFailover records a failover on its volumes. Unlike a move, it has no requirements for the source.
func (tx *tx) startFailover(names []string, m *clusterpb.VolumeMove) error {
	for _, name := range names {
		v, err := tx.editVolume(name)
		if err != nil {
			return err
		}
		if volume.Moving(v.GetMove()) || volume.Restoring(v) || v.GetStandby().GetTarget() != m.GetTarget() {
			return reject(conflict, "volume %s was changed meanwhile", name)
		}
		if armed, _ := tx.fenceArmed(name); movekind.RulesOf(m).Automatic && (!armed || v.GetStandby().GetSource() != m.GetSource()) {
			return reject(conflict, "the fence of volume %s is not armed", name)
		}
		if movekind.RulesOf(m).Automatic && tx.leaseExtended(name) {
			return reject(conflict, "the lease of volume %s is extended", name)
		}
		tx.setMove(v, m)
		tx.putVolume(v)
	}
	return nil
}

// finishFailover supersedes all copies of a volume except the one on the target, and fences the copy on the source.
func (tx *tx) finishFailover(name, target string) error {
	if err := tx.chooseVolumeCopy(&raftpb.ChooseVolumeCopy{Name: name, NodeId: target}); err != nil {
		return err
	}
	v, err := tx.editVolume(name)
	if err != nil {
		return err
	}
	for _, c := range v.GetCopies() {
		if c.GetNodeId() == v.GetMove().GetSource() {
			c.Fenced, c.Redundant = true, movekind.RulesOf(v.GetMove()).Planned() && !c.GetMissing()
		}
	}
	recordFailover(v)
	tx.putVolume(v)
	return nil
}

// undoDrain activates the source of a planned failover that fails after it has stopped the tasks. They could not start
// again on a drained node, whereas they would still be serving there without the setting.
func (tx *tx) undoDrain(m *clusterpb.VolumeMove) error {
	n, _ := tx.nodes.get(m.GetSource())
	drained := n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN
	if movekind.Of(m) != movekind.Drain || !volume.Frozen(m) || !drained {
		return nil
	}
	active := proto.CloneOf(n.GetSpec())
	active.Availability = clusterpb.NodeSpec_AVAILABILITY_ACTIVE
	return tx.putNode(&raftpb.PutNode{Id: n.GetId(), Version: n.GetVersion(), Spec: active, Role: n.GetRole(), RaftAddr: n.GetRaftAddr()})
}

// RemoveVolumeCopy makes a node delete its superseded copy of a volume.
func RemoveVolumeCopy(name, nodeID string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_RemoveVolumeCopy{RemoveVolumeCopy: &raftpb.RemoveVolumeCopy{Name: name, NodeId: nodeID}}}
}

func (tx *tx) removeVolumeCopy(r *raftpb.RemoveVolumeCopy) error {
	v, err := tx.editVolume(r.GetName())
	if err != nil {
		return err
	}
	c := supersededCopy(v, r.GetNodeId())
	if c == nil {
		return reject(conflict, "volume %s was changed meanwhile", r.GetName())
	}
	c.Removed = true
	tx.putVolume(v)
	return nil
}

// supersededCopy returns the record of the superseded copy that a node reports, or nil.
func supersededCopy(v *clusterpb.Volume, nodeID string) *clusterpb.VolumeCopy {
	if i := slices.IndexFunc(v.GetCopies(), presentOn(nodeID)); i >= 0 {
		return v.GetCopies()[i]
	}
	return nil
}
