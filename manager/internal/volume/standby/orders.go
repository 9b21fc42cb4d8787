// Package standby derives the standby orders of volumes from their protection, and assesses the standbys that nodes
// report. See manager/volumes/DESIGN.md.
package standby

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const onlyKey = "standbys"

// Controller returns the controller that maintains Volume.standby.
func Controller() *control.Controller {
	return &control.Controller{Name: "standby", Keys: func(*state.State) []string { return []string{onlyKey} }, KeysOf: keysOf, Plan: plan}
}

// keysOf ignores the nodes and services without volumes, unless a standby exists.
func keysOf(s *state.State, ref state.Ref) []string {
	relevant := ref.Kind == state.KindVolume || ref.Kind == state.KindCluster
	switch ref.Kind {
	case state.KindNode:
		n, _ := s.Node(ref.ID)
		relevant = len(n.GetVolumes()) > 0 || hasOrders(s)
	case state.KindService:
		svc, _ := s.Service(ref.ID)
		relevant = len(pod.Mounts(svc.GetSpec().GetTask())) > 0 || hasOrders(s)
	default:
	}
	if !relevant {
		return nil
	}
	return []string{onlyKey}
}

func hasOrders(s *state.State) bool {
	for v := range s.Volumes() {
		if v.GetStandby() != nil {
			return true
		}
	}
	return false
}

func plan(s *state.State, _ string, now time.Time) (changes []*raftpb.Change, _ time.Duration) {
	if !feature.VolumeProtection.In(s.Cluster()) {
		return nil, 0
	}
	wanted, policies := wantedOrders(s)
	again := selectTargets(s, wanted, policies, now)
	frozen := frozenGroups(s)
	orders := adoptions(s, wanted)
	for v := range s.Volumes() {
		if old := v.GetStandby(); frozen[old.GetGroup()] || staysAdopted(s, v, wanted[v.GetId()]) {
			wanted[v.GetId()] = old
		} else if old != nil && wanted[v.GetId()] == nil {
			wanted[v.GetId()] = nil
		}
	}
	for name, order := range wanted {
		if orders[name] == nil {
			orders[name] = nextOrder(s, name, order, now)
		}
	}
	if recheck := withdrawLeases(failover.At(s, now), orders); recheck > 0 {
		again = recheck
	}
	for _, name := range slices.Sorted(maps.Keys(orders)) {
		v, _ := s.Volume(name)
		if next := orders[name]; !proto.Equal(next, v.GetStandby()) {
			changes = append(changes, state.SetVolumeStatus(&raftpb.SetVolumeStatus{
				Name: name, Version: new(v.GetVersion()), Status: &raftpb.SetVolumeStatus_Standby{Standby: cmp.Or(next, new(clusterpb.VolumeStandby))},
			}))
		}
	}
	return changes, again
}

// frozenGroups returns the groups with a standby whose source is unreachable. That standby may be the only copy, so no
// setting may delete it, or the rest of its group.
func frozenGroups(s *state.State) map[string]bool {
	frozen := make(map[string]bool)
	for v := range s.Volumes() {
		if _, round := state.Standby(s, v.GetId()); round != nil && !isReachable(state.SoleVolumeHolder(s, v.GetId())) {
			frozen[v.GetStandby().GetGroup()] = true
		}
	}
	return frozen
}

func isReachable(n *clusterpb.Node) bool { return n != nil && !lifecycle.Down(n) }

// nextOrder completes the order that a volume's protection requires. Both the argument and the result may be nil.
func nextOrder(s *state.State, name string, wanted *clusterpb.VolumeStandby, now time.Time) *clusterpb.VolumeStandby {
	v, _ := s.Volume(name)
	old, source := v.GetStandby(), state.SoleVolumeHolder(s, name)
	switch {
	case volume.FailingOver(v):
		return old
	case wanted == nil:
		return nil
	}
	next := proto.CloneOf(wanted)
	_, hasTarget := s.Node(old.GetTarget())
	if hasTarget && !isAdopted(old) { // a mistyped or ambiguous hostname must not delete the standby
		next.Target = cmp.Or(next.GetTarget(), old.GetTarget())
		if next.GetTarget() == source.GetId() && feature.StandbySwap.In(s.Cluster()) {
			next.Target = swappedTarget(s, v)
		}
	}
	next.CreatedAt, next.Source, next.SourceAddr = old.GetCreatedAt(), cmp.Or(source.GetId(), old.GetSource()), ""
	// The order outlives a removed target, whose host may have joined again with the standby.
	if m := v.GetMove(); old == nil || hasTarget && old.GetTarget() != next.GetTarget() {
		next.CreatedAt = timestamppb.New(now)
	} else if m.GetPhase() == volume.Done && m.GetTarget() == next.GetTarget() && m.GetStartedAt().AsTime().After(old.GetCreatedAt().AsTime()) {
		next.CreatedAt = m.GetStartedAt() // the volume itself has arrived on the target, so the standby there is obsolete
	}
	if target, _ := s.Node(next.GetTarget()); !isAdopted(next) && isReachable(source) && source != target && !volume.Restoring(v) && volume.Accessible(v, target) {
		next.SourceAddr = source.GetDescription().GetControlAddr()
	}
	return next
}

// swappedTarget returns the node for the standby of a volume whose setting names its own node. After a move to the
// standby's node, that is the move's source. The order then keeps this target, because a later move replaces the record.
func swappedTarget(s *state.State, v *clusterpb.Volume) string {
	old, m := v.GetStandby(), v.GetMove()
	_, hasSource := s.Node(m.GetSource())
	arrived := m.GetPhase() == volume.Done && m.GetTarget() == old.GetTarget() && m.GetStartedAt().AsTime().After(old.GetCreatedAt().AsTime())
	lossless := movekind.RulesOf(m).NeedsSource
	if arrived && hasSource && lossless {
		return m.GetSource()
	}
	return old.GetTarget()
}
