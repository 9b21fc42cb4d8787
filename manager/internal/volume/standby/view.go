package standby

import (
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const (
	// slack allows for a restart of either daemon, and for the delay of orders and reports.
	slack = 20 * time.Second
	// maxLateness limits how late a round with a long interval may be.
	maxLateness = 10 * time.Minute
)

// View returns the status of a volume's standby, or nil if no node is ordered to keep one.
func View(s *state.State, v *clusterpb.Volume, now time.Time) *controlpb.StandbyView {
	target, round := state.Standby(s, v.GetId())
	if target == nil {
		return nil
	}
	view := &controlpb.StandbyView{
		Hostname: lifecycle.NodeName(target), Round: round, ReceivedBytes: volume.StandbyReport(v, target).GetReceivedBytes(), Problem: problem(s, v, target),
	}
	// The first round copies everything, so it has no deadline unless it fails.
	view.Stale = (round != nil || view.GetProblem() != "") && now.After(StaleAt(v.GetStandby(), round)) && !volume.Transferring(v.GetMove())
	return view
}

// Problems describes, by name, the standbys that a failover cannot use, or that are not sufficient for one.
func Problems(c failover.Checker) map[string][]string {
	s := c.State
	all := Conflicts(s)
	hasPeers := len(slices.Collect(s.Nodes())) > 1 // on a single node, "auto" waits for the cluster to grow
	for v := range s.Volumes() {
		if obstacle := Obstacle(c, v); obstacle != "" {
			all[v.GetId()] = append(all[v.GetId()], unusable+obstacle)
		}
		if hasPeers && lacksTarget(s, v) {
			all[v.GetId()] = append(all[v.GetId()], "no other node is eligible for its standby: add a node that can run its services")
		}
		if IsPartial(s, v.GetId()) {
			all[v.GetId()] = append(all[v.GetId()], "its standby lacks other volumes of the same container: set --standby on each, to the same node or to off")
		}
	}
	for name, lost := range unclaimed(s) {
		all[name] = append(all[name], fmt.Sprintf("node %s keeps a standby from before the cluster's recovery: "+
			"to use or delete it, the volume must first exist without a standby setting", state.NodeName(s, lost.GetTarget())))
	}
	return all
}

// lacksTarget reports whether no node was selected for a volume with "--standby auto".
func lacksTarget(s *state.State, v *clusterpb.Volume) bool {
	n, _ := state.Standby(s, v.GetId())
	return n == nil && v.GetStandby() != nil && state.VolumeProtection(s, v.GetId()).GetStandbyAuto()
}

// IsPartial reports whether a volume's standby lacks another volume of a standalone container.
func IsPartial(s *state.State, name string) bool {
	target, _ := state.Standby(s, name)
	return slices.ContainsFunc(target.GetVolumes(), func(v *clusterpb.NodeVolume) bool {
		return v.GetSpec().GetName() == name && volume.StandbyPartial.In(v)
	})
}

// StaleAt returns when a standby becomes stale without another round. The last round is nil if there was none.
func StaleAt(order *clusterpb.VolumeStandby, last *clusterpb.StandbyRound) time.Time {
	if last == nil {
		return order.GetCreatedAt().AsTime().Add(slack)
	}
	interval := order.GetInterval().AsDuration()
	return last.GetCapturedAt().AsTime().Add(interval + min(interval, maxLateness) + 3*last.GetDuration().AsDuration() + slack)
}

// problem returns the reason why a standby is not being refreshed, or "".
func problem(s *state.State, v *clusterpb.Volume, target *clusterpb.Node) string {
	switch source, report := state.SoleVolumeHolder(s, v.GetId()), volume.StandbyReport(v, target); {
	case lifecycle.Down(target):
		return fmt.Sprintf("node %s is down", lifecycle.NodeName(target))
	case source == nil && len(state.VolumeCopies(s, v.GetId())) > 1:
		return "several nodes have a copy of the volume"
	case source == nil:
		return "no node has the volume's data"
	case source.GetId() == target.GetId():
		return fmt.Sprintf("the volume itself is on node %s", lifecycle.NodeName(target))
	case lifecycle.Down(source):
		return fmt.Sprintf("the volume is on node %s, which is down", lifecycle.NodeName(source))
	case !volume.Accessible(v, target):
		return fmt.Sprintf("node %s is not in the topology that the volume requires", lifecycle.NodeName(target))
	case volume.Restoring(v):
		return "the volume is being restored"
	case isAdopted(v.GetStandby()):
		return "its setting was lost in the cluster's recovery: fail over to use it, or set --standby to replace or delete it"
	case report == nil:
		return fmt.Sprintf("node %s has not confirmed the order, and may need an upgrade", lifecycle.NodeName(target))
	default:
		return text.Clean(report.GetErr(), text.MaxObserved)
	}
}
