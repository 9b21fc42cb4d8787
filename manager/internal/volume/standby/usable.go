package standby

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/manager/internal/volume/failover"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const unusable = "a failover to its standby would be rejected: "

// Obstacle returns the reason why a complete standby cannot take over, or "". It ignores a busy volume, and a fault of
// the standby's node, which has its own finding.
func Obstacle(c failover.Checker, v *clusterpb.Volume) string {
	target, round := state.Standby(c.State, v.GetId())
	if round == nil || !works(target) || isBusy(v) {
		return ""
	}
	return c.Obstacle(v.GetId())
}

func isBusy(v *clusterpb.Volume) bool { return volume.Moving(v.GetMove()) || volume.Restoring(v) }

func works(n *clusterpb.Node) bool { return lifecycle.Well(n) && !n.GetDescription().GetStopping() }

// Warnings describes the standby settings of volumes that will not allow a failover. The standbys need not exist yet.
func Warnings(c failover.Checker, names ...string) (warnings []string) {
	if len(names) == 0 {
		return nil
	}
	s := c.State
	wanted, policies := wantedOrders(s)
	selectTargets(s, wanted, policies, c.Now)
	for _, name := range names {
		source := state.SoleVolumeHolder(s, name)
		target, ok := s.Node(cmp.Or(policies[name].GetStandbyNodeId(), wanted[name].GetTarget()))
		if v, _ := s.Volume(name); !ok || policies[name].GetStandby() == "" || target == source || isBusy(v) {
			continue
		}
		members := slices.DeleteFunc(slices.Sorted(maps.Keys(wanted)), func(other string) bool { return wanted[other].GetGroup() != wanted[name].GetGroup() })
		if obstacle := c.FutureObstacle(append(members, name), source, target); obstacle != "" && works(target) {
			warnings = append(warnings, fmt.Sprintf("volume %s: %s%s", name, unusable, obstacle))
		}
		if keeper, round := state.Standby(s, name); (keeper != target || round == nil) && endsWithSource(s, source, target) {
			warnings = append(warnings, fmt.Sprintf(`volume %s: a failover needs a manager, but the only manager is the volume's own node, and the cluster has no backups: `+
				`run "muster swarm backup schedule set", or use three managers`, name))
		}
		if policies[name].GetFailoverAfter() != nil && holdsQuorum(s, target) {
			warnings = append(warnings, fmt.Sprintf("volume %s: the loss of node %s would cut off its writers, because the cluster has no leader without that node: "+
				"use three managers, or keep the standby on a worker", name, lifecycle.NodeName(target)))
		}
	}
	return warnings
}

// ServiceWarnings returns the [Warnings] of the volumes that services mount.
func ServiceWarnings(c failover.Checker, services ...*clusterpb.Service) []string {
	var names []string
	for _, svc := range services {
		for t := range spec.NextTasks(svc, c.State.TasksOf(svc.GetId()), c.State.Nodes()) {
			names = append(names, spec.VolumesOf(t, nil)...)
		}
	}
	slices.Sort(names)
	return Warnings(c, slices.Compact(names)...)
}

// endsWithSource reports whether the cluster's state would be lost together with a volume's node. A nil source stands
// for a new volume, which is not placed on its standby's node.
func endsWithSource(s *state.State, source, target *clusterpb.Node) bool {
	managers := managersOf(s)
	if len(managers) != 1 || s.Cluster().GetBackups().GetSpec() != nil {
		return false
	}
	return managers[0] == source || source == nil && managers[0] != target && state.NodeCount(s) == 2
}
