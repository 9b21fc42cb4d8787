package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/device"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/raftstore/state"
)

// Explain evaluates every node for one more task of a service's current spec. Nodes that already run the service's
// tasks come first, then eligible nodes in placement order, then the rest. Explain runs the real placement code and
// only adds the explanatory text.
func Explain(s *state.State, svc *clusterpb.Service, now time.Time) []*controlpb.NodeVerdict {
	next := slot.Current(svc).Task("", slot.Slot{}, now)
	g := newGroup(next)
	g.priority = svc.GetSpec().GetPriority()
	g.volumes, _ = withTopology(s, next)
	g.superseded = supersededOn(s, next)
	c := newCluster(s, []*group{g}, now)
	p := newPreemption(s, c)
	verdicts := make(map[*host]*controlpb.NodeVerdict, len(c.hosts))
	for _, h := range c.hosts {
		verdicts[h] = &controlpb.NodeVerdict{NodeId: h.node.GetId(), Hostname: h.node.GetDescription().GetHostname(), Why: append(g.rejectionReasons(h), p.describePreemption(g, h)...)}
	}
	for t := range s.TasksOf(svc.GetId()) {
		if h := c.byID[t.GetNodeId()]; h != nil && lifecycle.Wanted(t) {
			verdicts[h].Tasks = append(verdicts[h].Tasks, pod.ShortName(t))
		}
	}
	g.tree = c.buildTree(g, func(h *host) bool { return g.rejectionReason(h) == "" })
	home, waits := c.home(next)
	waits = cmp.Or(svc.GetSpec().GetBlocked(), order.ForTasks(svc, s)(next), waits)
	if svc.GetPausedToZero() {
		waits = "the service is paused"
	}
	var homeReason string
	if home != nil {
		homeReason = g.describeHome(next, home)
	} else if h, of := g.nodeWithData(next, c); h != nil {
		home, homeReason = h, fmt.Sprintf("the data of its %s is on node %s", of, hostname(h))
	} else if h := g.nodeWithPeers(next, c); h != nil {
		home, homeReason = h, "the services with which it shares a directory belong on node "+hostname(h)
	}
	first := g.tree.best()
	for place := uint32(1); ; g.tree.drop() {
		s := g.tree.best()
		if s == nil {
			break
		}
		v := verdicts[s.host]
		switch {
		case waits != "":
			v.Why = []string{waits}
		case home == nil:
			v.Place, v.Why = place, []string{g.compare(s, first)}
			place++
		case home == s.host:
			v.Place, v.Why = 1, []string{"takes the next task: " + homeReason}
		default:
			v.Why = []string{homeReason}
		}
	}
	return sortVerdicts(c.hosts, verdicts)
}

func sortVerdicts(hosts []*host, verdicts map[*host]*controlpb.NodeVerdict) []*controlpb.NodeVerdict {
	list := make([]*controlpb.NodeVerdict, 0, len(hosts))
	for _, h := range hosts {
		slices.Sort(verdicts[h].Tasks)
		list = append(list, verdicts[h])
	}
	slices.SortStableFunc(list, func(a, b *controlpb.NodeVerdict) int {
		return cmp.Or(
			-cmp.Compare(min(1, len(a.GetTasks())), min(1, len(b.GetTasks()))),
			cmp.Compare(a.GetPlace()-1, b.GetPlace()-1), // unranked (0) wraps around to sort last
			cmp.Compare(a.GetHostname(), b.GetHostname()),
		)
	})
	return list
}

// rejectionReasons returns the rejection reason of every filter that a node fails.
func (g *group) rejectionReasons(h *host) (list []string) {
	for _, check := range filters() {
		if cause := check(g, h); cause != "" {
			list = append(list, g.describeReason(cause, h))
		}
	}
	return list
}

// describePreemption describes what preemption could achieve on a node without capacity.
func (p *preemption) describePreemption(g *group, h *host) []string {
	if g.staticMismatch(h) != "" || g.capacityShortfall(h) == "" {
		return nil
	}
	if victims, _ := p.victims(g, h, g.priority-1); len(victims) > 0 {
		names := make([]string, len(victims))
		for i, v := range victims {
			names[i] = pod.ShortName(v)
		}
		return []string{"could preempt " + strings.Join(names, ", ")}
	}
	if cause := p.describeBudgetLimit(g, h); cause != "" {
		return []string{cause}
	}
	return nil
}

// describeReason renders a reason for a single node, with the actual numbers. The text can be stored in a task's
// status. Package update compares these texts, so the wording must stay stable.
func (g *group) describeReason(cause reason, h *host) string {
	want := pod.Reservations(g.spec)
	switch cause {
	case notReady:
		return describeUnready(h.node)
	case noCPU:
		return fmt.Sprintf("%g cores wanted, %g free", cores(want.GetNanoCpus()), cores(h.cpus))
	case noMemory:
		return fmt.Sprintf("%s of memory wanted, %s free", size(want.GetMemoryBytes()), size(h.memory))
	case badCondition:
		return g.broken.Error()
	case notMatching:
		return describeUnmet(g.constraints, h.node)
	case notSelected:
		return describeUnselected(g.spec.GetPlacement(), h.node)
	case noNeighbor, badNeighbor:
		_, text := g.neighborhood.check(h.node)
		return text
	case tainted:
		return joinTexts(constraint.Repelling(h.taints, g.tolerated), func(t constraint.Taint) string {
			return fmt.Sprintf("has the taint %s, which the service does not tolerate", t)
		})
	case badPlatform:
		p := h.node.GetDescription().GetPlatform()
		return fmt.Sprintf("the image does not exist for %s/%s", p.GetOs(), p.GetArchitecture())
	case badTopology:
		return "is not in the topology that a volume requires"
	case staleCopy:
		return "has a superseded copy of a volume"
	case noDevice:
		return "has no device " + strings.Join(device.Missing(g.spec, h.node), ", ")
	case portInUse:
		taken := slices.DeleteFunc(slices.Clone(g.ports), func(p port.Key) bool { return h.ports[p] == 0 })
		return joinTexts(taken, func(p port.Key) string { return fmt.Sprintf("port %s is in use", p) })
	case tooMany:
		return fmt.Sprintf("%s of the service, no more are allowed", tasks(g.copies[h]))
	}
	return joinTexts(h.inventory.Lacks(want.GetGeneric()), func(r *clusterpb.GenericResource) string {
		return fmt.Sprintf("%d %s wanted, %d free", r.GetAmount(), r.GetKind(), max(0, h.inventory.Free(r.GetKind())))
	})
}

func joinTexts[T any](list []T, format func(T) string) string {
	texts := make([]string, len(list))
	for i, v := range list {
		texts[i] = format(v)
	}
	return strings.Join(texts, "; ")
}

// describeUnready describes why a node accepts no new tasks.
func describeUnready(n *clusterpb.Node) string {
	switch n.GetSpec().GetAvailability() {
	case clusterpb.NodeSpec_AVAILABILITY_DRAIN:
		return "is drained"
	case clusterpb.NodeSpec_AVAILABILITY_PAUSE:
		return "is paused"
	case clusterpb.NodeSpec_AVAILABILITY_UNSPECIFIED, clusterpb.NodeSpec_AVAILABILITY_ACTIVE:
	}
	text := "is " + strings.ToLower(strings.TrimPrefix(n.GetStatus().GetState().String(), "STATE_"))
	if message := n.GetStatus().GetMessage(); message != "" {
		text += ": " + message
	}
	return text
}

// describeUnmet lists the unsatisfied constraints with the node's actual values.
func describeUnmet(list []constraint.Constraint, n *clusterpb.Node) string {
	list = slices.DeleteFunc(slices.Clone(list), func(c constraint.Constraint) bool { return c.Match(n) })
	return joinTexts(list, func(c constraint.Constraint) string {
		return fmt.Sprintf("%s is not met: the node has %q", c, constraint.Attribute(n, c.Key))
	})
}

// describeUnselected lists the node's values for the keys of the node selectors.
func describeUnselected(p *clusterpb.Placement, n *clusterpb.Node) string {
	var values []string
	for _, s := range p.GetNodeSelectors() {
		for _, r := range s.GetRequirements() {
			if value, ok := constraint.Lookup(n, r.GetKey()); ok {
				values = append(values, fmt.Sprintf("%s is %q", r.GetKey(), value))
			} else {
				values = append(values, r.GetKey()+" is not set")
			}
		}
	}
	slices.Sort(values)
	return "matches no node selector: " + strings.Join(slices.Compact(values), ", ")
}

// compare describes why a node ranks below the best one. The text is only displayed.
func (g *group) compare(s, first *candidate) string {
	if s == first {
		if tunnel := g.describeTunnel(s.host); tunnel != "" {
			return "takes the next task, although " + tunnel
		}
		return "takes the next task"
	}
	prefix := "ranks below " + first.host.node.GetDescription().GetHostname() + ": "
	const failing = "the service keeps failing on this node"
	switch {
	case s.tier == first.tier:
	case g.tunnelLevel(s.host) != g.tunnelLevel(first.host):
		return prefix + g.describeTunnel(s.host)
	case s.host.lowOnDisk:
		return prefix + "its disk is nearly full"
	default:
		return prefix + failing
	}
	at := g.tree.byValue[first.tier.key()]
	for _, key := range g.spread {
		own, other := at.byValue[constraint.Attribute(s.host.node, key)], at.byValue[constraint.Attribute(first.host.node, key)]
		if own != other {
			return fmt.Sprintf("%s%s of the service on nodes where %s is %q, versus %d where it is %q", prefix, tasks(own.copies), key, own.value, other.copies, other.value)
		}
		at = own
	}
	own, other := s.sortKey(), first.sortKey()
	switch {
	case own[0] != other[0]:
		return prefix + failing
	case own[1] != other[1] && s.affinityWeight != first.affinityWeight:
		return fmt.Sprintf("%sruns %s of the service and has affinity weight %d, versus %s and weight %d", prefix, tasks(s.copies), s.affinityWeight, tasks(first.copies), first.affinityWeight)
	case own[1] != other[1]:
		return fmt.Sprintf("%sruns %s of the service, versus %d", prefix, tasks(s.copies), first.copies)
	case own[2] != other[2]:
		return fmt.Sprintf("%sruns %s in total, versus %d", prefix, tasks(own[2]), other[2])
	}
	return prefix + "tie, broken by node ID"
}

func tasks(n int) string {
	if n == 1 {
		return "1 task"
	}
	return fmt.Sprintf("%d tasks", n)
}

func cores(nano int64) float64 { return float64(max(0, nano)) / 1e9 }

func size(bytes int64) string { return units.BytesSize(float64(max(0, bytes))) }
