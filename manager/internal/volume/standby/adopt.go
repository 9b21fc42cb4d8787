package standby

import (
	"cmp"

	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/recovery"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// unclaimed returns, by name, the target and creation time of the newest order that a recovery has lost.
func unclaimed(s *state.State) map[string]*clusterpb.VolumeStandby {
	lost := make(map[string]*clusterpb.VolumeStandby)
	if s.Cluster().GetRecovery() == nil {
		return lost
	}
	for n := range s.Nodes() {
		for _, v := range n.GetVolumes() {
			name, at := v.GetSpec().GetName(), v.GetTransfer().GetStandby().GetOrderedAt()
			if volume.StandbyUnclaimed.In(v) && at.AsTime().After(lost[name].GetCreatedAt().AsTime()) && spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}) == nil {
				lost[name] = &clusterpb.VolumeStandby{Target: n.GetId(), CreatedAt: at}
			}
		}
	}
	return lost
}

// adoptions returns the orders that make unclaimed standbys available for a failover.
func adoptions(s *state.State, wanted map[string]*clusterpb.VolumeStandby) map[string]*clusterpb.VolumeStandby {
	orders := unclaimed(s)
	for name, order := range orders {
		if !mayAdopt(s, name, order, wanted[name]) {
			delete(orders, name)
			continue
		}
		order.Group = cmp.Or(wanted[name].GetGroup(), name)
		if copies := state.VolumeCopies(s, name); len(copies) == 1 {
			order.Source = copies[0].GetNodeId()
		}
	}
	return orders
}

// mayAdopt keeps a node's report from displacing another node's standby or a working setting.
func mayAdopt(s *state.State, name string, lost, wanted *clusterpb.VolumeStandby) bool {
	v, recorded := s.Volume(name)
	switch target, round := state.Standby(s, name); {
	case !recorded && !isOnDisk(s, name), v.GetRemoved(), volume.Moving(v.GetMove()):
		return false
	case hasWorkingSetting(s, name, wanted):
		return wanted.GetTarget() == lost.GetTarget()
	default:
		return target.GetId() == lost.GetTarget() || round == nil && !v.GetStandby().GetCreatedAt().AsTime().After(lost.GetCreatedAt().AsTime())
	}
}

// hasWorkingSetting reports whether a volume's standby is set to a node or to off, and the volume is reachable. A
// recovered state shows lost nodes as ready for a few seconds.
func hasWorkingSetting(s *state.State, name string, wanted *clusterpb.VolumeStandby) bool {
	v, _ := s.Volume(name)
	source := state.SoleVolumeHolder(s, name)
	set := wanted.GetTarget() != "" || v.GetSpec().GetLabels()[policy.StandbyLabel] == policy.Off
	return set && isReachable(source) && !recovery.Untold(s, source.GetId())
}

// isAdopted reports whether an order stems from a node's report instead of a setting. Such an order allows no rounds.
func isAdopted(order *clusterpb.VolumeStandby) bool {
	return order != nil && order.GetInterval() == nil
}

// staysAdopted reports whether a volume has an adopted standby that no setting replaces.
func staysAdopted(s *state.State, v *clusterpb.Volume, wanted *clusterpb.VolumeStandby) bool {
	_, round := state.Standby(s, v.GetId())
	return isAdopted(v.GetStandby()) && round != nil && !hasWorkingSetting(s, v.GetId(), wanted)
}
