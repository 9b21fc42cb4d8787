package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// takeover is a group of volumes that is about to fail over, or that would after the loss of its node.
type takeover struct {
	target string // the ID of the standby's node
	// users has a group for each replica that follows the volumes.
	users []*group
}

// takeovers returns the groups of the selected volumes, ordered by name.
func takeovers(s *state.State, now time.Time, selected func(*clusterpb.Volume) bool) (list []takeover) {
	groups := make(map[string][]*clusterpb.Volume)
	for v := range s.Volumes() {
		if order := v.GetStandby(); order != nil && selected(v) {
			groups[order.GetGroup()] = append(groups[order.GetGroup()], v)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		list = append(list, newTakeover(s, groups[key], now))
	}
	return list
}

func newTakeover(s *state.State, volumes []*clusterpb.Volume, now time.Time) takeover {
	t := takeover{target: volumes[0].GetStandby().GetTarget()}
	var names, services []string
	for _, v := range volumes {
		names = append(names, v.GetId())
		services = append(services, v.GetStandby().GetServiceIds()...)
	}
	slices.Sort(services)
	for _, id := range slices.Compact(services) {
		svc, exists := s.Service(id)
		if !exists || spec.IsJob(svc.GetSpec()) {
			continue
		}
		for i := range spec.Replicas(svc.GetSpec()) {
			task := slot.Current(svc).Task("", slot.Slot{}, now)
			task.Slot = i + 1
			if mountsAny(task, nil, names) {
				t.users = append(t.users, newGroup(task))
			}
		}
	}
	return t
}

// reserve takes the capacity of the tasks on the standby's node. It stops at the first that does not fit, and describes it.
func (t takeover) reserve(c *cluster) (shortfall string) {
	h := c.byID[t.target]
	if h == nil {
		return ""
	}
	for _, g := range t.users {
		if cause := g.first(h, cpu, memory, generic, hostPorts); cause != "" {
			return fmt.Sprintf("service %s could not run on node %s next to the other tasks that fail over: %s",
				g.sample.GetServiceName(), hostname(h), g.describeReason(cause, h))
		}
		h.take(g.sample)
	}
	return ""
}

// reserveForFailovers keeps the other tasks of a lost or draining node from taking the capacity that its volumes' tasks
// need on the standby's node. Those tasks are placed first once the failover is done; see [hasFailedOver]. The result is
// the delay until a reservation may have expired, or 0.
func (c *cluster) reserveForFailovers(s *state.State, now time.Time) (again time.Duration) {
	isDue := func(v *clusterpb.Volume) bool {
		return volume.FailingOver(v) || lease.Of(v) > 0 && expectsFailover(s, v, now)
	}
	for _, t := range takeovers(s, now, isDue) {
		t.reserve(c)
		again = time.Minute
	}
	return again
}

// expectsFailover reports whether a volume is about to leave its node. A failover that is long overdue is blocked.
func expectsFailover(s *state.State, v *clusterpb.Volume, now time.Time) bool {
	source, _ := s.Node(v.GetStandby().GetSource())
	switch {
	case volume.Superseded(v, v.GetStandby().GetSource()): // the order is about to change
		return false
	case lifecycle.Well(source):
		return slot.Emptied(source) != ""
	}
	since := cmp.Or(source.GetStatus().GetSince(), lease.LostCopy(v).GetLostAt())
	return now.Sub(since.AsTime()) < lease.Of(v)+finding.RebootTime
}

// hasFailedOver reports whether a failover has bound a task to its node.
func hasFailedOver(s *state.State, t *clusterpb.Task) bool {
	return slices.ContainsFunc(spec.VolumesOf(t, nil), func(name string) bool {
		v, _ := s.Volume(name)
		return movekind.RulesOf(v.GetMove()).Failover && v.GetMove().GetPhase() == volume.Done
	})
}

// FailoverShortfall returns the reason why the tasks of a volume's group would not all fit on its standby's node, or "".
// The groups that the loss of the same node would move there count too, if they have a lease and precede this group.
func FailoverShortfall(s *state.State, v *clusterpb.Volume, now time.Time) (shortfall string) {
	own := v.GetStandby()
	precedes := func(other *clusterpb.Volume) bool {
		order := other.GetStandby()
		sameNodes := order.GetSource() == own.GetSource() && order.GetTarget() == own.GetTarget()
		first := lease.Of(v) == 0 && order.GetGroup() != own.GetGroup() || order.GetGroup() < own.GetGroup()
		return sameNodes && lease.Of(other) > 0 && first
	}
	isMember := func(other *clusterpb.Volume) bool { return other.GetStandby().GetGroup() == own.GetGroup() }
	list := append(takeovers(s, now, precedes), takeovers(s, now, isMember)...)
	c := newCluster(s, list[len(list)-1].users, now)
	for _, t := range list {
		shortfall = t.reserve(c)
	}
	return shortfall
}
