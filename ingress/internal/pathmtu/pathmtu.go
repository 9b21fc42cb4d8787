// Package pathmtu measures the path MTU to other nodes with echo requests through the tunnel, and schedules these
// measurements, which are called surveys.
package pathmtu

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

// SmallEcho is the size of a packet that every path carries, in bytes.
const SmallEcho = 100

// maxSurveyInterval limits the interval between surveys of a node. In a small cluster, the interval doubles after each
// survey.
const maxSurveyInterval = 5 * time.Minute

// The interval's growth factor increases by one for every nodesPerStep nodes. Every node surveys every other node, so
// the cluster's total cost is quadratic.
const nodesPerStep = 16

// Apply returns the Want with the discovered path MTUs, which are keyed by underlay address.
func Apply(w *desired.Want, mtus map[netip.Addr]int) *desired.Want {
	next := *w
	next.Nodes = slices.Clone(w.Nodes)
	for i, n := range next.Nodes {
		next.Nodes[i].PathMTU = mtus[n.Underlay]
	}
	return &next
}

// Schedule records when each node was first seen and when its path is surveyed next, by
// underlay address.
type Schedule map[netip.Addr]struct{ since, next time.Time }

// Due returns the nodes that are due for a survey, and deletes the entries of removed nodes.
func (s *Schedule) Due(nodes []desired.Node, now time.Time) (due []desired.Node) {
	next, factor := make(Schedule, len(nodes)), time.Duration(1+len(nodes)/nodesPerStep)
	for _, n := range nodes {
		turn, known := (*s)[n.Underlay]
		if !known {
			turn.since = now
		}
		if !now.Before(turn.next) {
			due, turn.next = append(due, n), now.Add(min(factor*min(now.Sub(turn.since), maxSurveyInterval), maxSurveyInterval))
		}
		next[n.Underlay] = turn
	}
	*s = next
	return due
}

// Result classifies nodes by the packet sizes that their tunnel carries.
type Result struct {
	Silent, Narrow, Wide []desired.Node
	// MTUs is the result of findLargestPacket for each node with a reduced path MTU.
	MTUs []int
}

// Survey probes nodes with small packets and with packets of mtu bytes.
func Survey(ctx context.Context, netns string, w *desired.Want, nodes []desired.Node, mtu int) (s Result, err error) {
	err = namespace.In(netns, func() error {
		small, err := ping(ctx, w, nodes, SmallEcho)
		if err != nil {
			return err
		}
		reachable := filter(nodes, small)
		full, err := ping(ctx, w, reachable, mtu)
		if err != nil {
			return err
		}
		s = Result{Silent: filter(nodes, invert(small)), Narrow: filter(reachable, invert(full)), Wide: filter(reachable, full)}
		s.MTUs, err = findLargestPacket(ctx, s.Narrow, mtu)
		return err
	})
	return s, err
}

// Update merges the survey's results into the previous path MTUs, and returns the reduced path MTUs of all nodes. A
// node that did not respond keeps its previous value.
func (s Result) Update(before map[netip.Addr]int, all []desired.Node) map[netip.Addr]int {
	mtus := make(map[netip.Addr]int)
	for _, n := range all {
		if mtu, ok := before[n.Underlay]; ok {
			mtus[n.Underlay] = mtu
		}
	}
	for _, n := range s.Wide {
		delete(mtus, n.Underlay)
	}
	for i, n := range s.Narrow {
		if s.MTUs[i] > 0 {
			mtus[n.Underlay] = s.MTUs[i]
		}
	}
	return mtus
}

// findLargestPacket returns, for each node, the largest packet size in bytes that gets an echo reply from the node
// itself. It tries only sizes below size. It returns 0 if there is no reply, for example because the node's firewall
// drops its input.
func findLargestPacket(ctx context.Context, nodes []desired.Node, size int) ([]int, error) {
	const parts = 16 // divisions of the remaining range in each round
	most, less, step := make([]int, len(nodes)), slices.Repeat([]int{size}, len(nodes)), make([]int, len(nodes))
	for {
		var echoes []echo.Request
		var of []int // node index of each echo request
		for i, n := range nodes {
			step[i] = max(1, (less[i]-most[i])/parts)
			for s := most[i] + step[i]; s < less[i]; s += step[i] {
				echoes, of = append(echoes, echo.Request{To: reserved.Tunnel4(n.Index), Size: s}), append(of, i)
			}
		}
		if len(echoes) == 0 {
			return most, nil
		}
		got, err := echo.Answered(ctx, echoes)
		if err != nil {
			return nil, err
		}
		for j, i := range of {
			if got[j] {
				most[i] = max(most[i], echoes[j].Size)
			}
		}
		for i := range nodes {
			if less[i] = min(less[i], most[i]+step[i]); most[i] == 0 {
				less[i] = 0 // no replies
			}
		}
	}
}

// filter returns each nodes[i] for which yes[i] is true.
func filter(nodes []desired.Node, yes []bool) (list []desired.Node) {
	for i, n := range nodes {
		if yes[i] {
			list = append(list, n)
		}
	}
	return list
}

func invert(list []bool) []bool {
	inverse := make([]bool, len(list))
	for i, v := range list {
		inverse[i] = !v
	}
	return inverse
}

// ping reports for each node whether it replies to packets of size bytes. Nodes that do not reply are probed again at
// an address that no task has. Such a node's kernel returns an ICMP unreachable error over the same path, even if the
// node's firewall drops input. The second probe is only a fallback, because kernels rate-limit these errors.
func ping(ctx context.Context, w *desired.Want, nodes []desired.Node, size int) ([]bool, error) {
	var echoes []echo.Request
	for _, n := range nodes {
		echoes = append(echoes, echo.Request{To: reserved.Tunnel4(n.Index), Size: size})
	}
	carry, err := echo.Answered(ctx, echoes)
	to, ok := unusedAddr(w)
	if err != nil || !ok || !slices.Contains(carry, false) {
		return carry, err
	}
	var again []echo.Request
	var which []int
	for i, n := range nodes {
		if !carry[i] {
			again, which = append(again, echo.Request{To: to, Mark: reserved.NodeMark(n.Index), Size: size}), append(which, i)
		}
	}
	late, err := echo.Answered(ctx, again)
	for i, ok := range late {
		carry[which[i]] = ok
	}
	return carry, err
}

// unusedAddr returns the last address of the cluster's lowest IPv4 subnet. That address is never assigned to a task.
func unusedAddr(w *desired.Want) (netip.Addr, bool) {
	list := desired.Subnets(w, false)
	if len(list) == 0 {
		return netip.Addr{}, false
	}
	a := list[0].Addr().As4()
	for bit := list[0].Bits(); bit < 32; bit++ {
		a[bit/8] |= 0x80 >> (bit % 8)
	}
	return netip.AddrFrom4(a), true
}
