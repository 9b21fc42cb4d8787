package standby

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/volume/group"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// wantedOrders returns the settings of each volume's standby, and its policy, by name. A task cannot fail over without
// all the volumes that bind it to a node, so a standby extends to the other volumes of its writers.
func wantedOrders(s *state.State) (map[string]*clusterpb.VolumeStandby, protections) {
	orders, policies := make(map[string]*clusterpb.VolumeStandby), state.VolumeProtections(s)
	for name, p := range policies {
		if p.GetStandby() != "" && isOnDisk(s, name) {
			orders[name] = &clusterpb.VolumeStandby{Target: p.GetStandbyNodeId(), Interval: p.GetStandbyInterval()}
		}
	}
	if len(orders) == 0 {
		return orders, policies
	}
	needs, services := dependencies(s)
	rounds := make(group.Writers) // groups that need the same volume share their rounds
	for _, name := range slices.Sorted(maps.Keys(orders)) {
		members := group.Of(needs, name)
		rounds.Add(members...)
		for _, member := range members {
			orders[member] = cmp.Or(orders[member], &clusterpb.VolumeStandby{Target: orders[name].GetTarget(), Interval: orders[name].GetInterval()})
		}
	}
	for name, order := range orders {
		order.Group, order.MaxPause, order.ServiceIds = group.Of(rounds, name)[0], policies[name].GetMaxPause(), services[name]
	}
	for _, names := range groupsOf(orders) {
		if after, _ := consent(policies, names); after > 0 {
			for _, name := range names {
				orders[name].Lease = durationpb.New(after)
			}
		}
	}
	return orders, policies
}

// Conflicts describes, by name, the volumes whose standby is on another node than that of their group's first volume.
// Their rounds succeed, but no node could run their tasks after a failover.
func Conflicts(s *state.State) map[string][]string {
	conflicts, first := make(map[string][]string), make(map[string]*clusterpb.Volume)
	for v := range s.Volumes() {
		order := v.GetStandby()
		switch other := first[order.GetGroup()]; {
		case order.GetTarget() == "":
		case other == nil:
			first[order.GetGroup()] = v
		case other.GetStandby().GetTarget() != order.GetTarget():
			conflicts[v.GetId()] = []string{"it can fail over only together with a volume whose standby is on another node: give the volumes of a task the same standby"}
		}
	}
	return conflicts
}

// isOnDisk reports whether a node stores a volume, or has stored it since it got a standby.
func isOnDisk(s *state.State, name string) bool {
	v, _ := s.Volume(name)
	stores := func(n *clusterpb.Node) bool { return !volume.IsExternal(volume.On(n, name).GetSpec()) }
	return !v.GetRemoved() && (v.GetStandby() != nil || slices.ContainsFunc(state.VolumeHolders(s, name), stores))
}

// dependencies returns the tasks, each with the volumes that bind it to a node. It also returns the sorted IDs of the
// services that follow each volume.
func dependencies(s *state.State) (needs group.Writers, services map[string][]string) {
	needs, services = make(group.Writers), make(map[string][]string)
	for svc := range s.Services() {
		for t := range spec.NextTasks(svc, s.TasksOf(svc.GetId()), s.Nodes()) {
			var followed []string
			for _, name := range spec.VolumesOf(t, nil) {
				if v, _ := s.Volume(name); spec.FollowsVolume(svc, t, name, v) {
					followed = append(followed, name)
					services[name] = slices.Compact(append(services[name], svc.GetId()))
				}
			}
			needs.AddDependent(spec.WritableVolumes(t, nil), slices.DeleteFunc(followed, func(name string) bool { return !isOnDisk(s, name) }))
		}
	}
	return needs, services
}

// protections is the result of state.VolumeProtections.
type protections = map[string]*clusterpb.VolumeProtection

// consent returns the most cautious failover settings among the members of a group. Both are 0 if no member has any.
func consent(policies protections, names []string) (after, maxAge time.Duration) {
	for _, name := range names {
		if p := policies[name]; p.GetFailoverAfter() != nil {
			age := p.GetFailoverMaxAge().AsDuration()
			after = max(after, p.GetFailoverAfter().AsDuration())
			maxAge = min(cmp.Or(maxAge, age), age)
		}
	}
	return after, maxAge
}

// FailsOver returns the set of volumes that a setting allows to fail over automatically, including the rest of their groups.
func FailsOver(s *state.State) map[string]bool {
	covered := make(map[string]bool)
	wanted, policies := wantedOrders(s)
	for name, p := range policies {
		covered[name] = p.GetFailoverAfter() != nil
	}
	for name, order := range wanted {
		covered[name] = order.GetLease() != nil
	}
	return covered
}
