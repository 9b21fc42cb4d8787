package ingress

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

const (
	// smallEcho is the size of a packet that every path carries, in bytes.
	smallEcho = 100
	// The path to a new node is surveyed after firstSurvey, and then at intervals that
	// double up to surveyPeriod.
	firstSurvey  = time.Second
	surveyPeriod = 5 * time.Minute
	// surveyBatch is the number of nodes that are probed concurrently. Their replies share one socket
	// buffer.
	surveyBatch = 4
)

// discoverPaths discovers the path MTU to each node and sets it on the routes to that node, until
// ctx is done. It uses probes (RFC 4821), because ICMP errors from routers may be filtered, and the
// kernel does not relay them to the senders of forwarded packets.
func discoverPaths(ctx context.Context, p *Plane) {
	tick := time.NewTicker(firstSurvey)
	defer tick.Stop()
	var schedule surveySchedule
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		mtu := int(p.mtu.Load())
		if mtu == 0 {
			continue // there is no tunnel yet
		}
		w := p.want.Load()
		for nodes := range slices.Chunk(schedule.due(w.Nodes, time.Now()), surveyBatch) {
			found, err := surveyPaths(ctx, p.cfg.Netns, w, nodes, mtu)
			if err != nil {
				p.log.DebugContext(ctx, "paths to nodes are not surveyed", "err", err)
				break
			}
			p.mu.Lock()
			if next := found.update(p.pathMTUs, w.Nodes); !maps.Equal(next, p.pathMTUs) {
				p.log.InfoContext(ctx, "paths to nodes carry other packet sizes", "mtu", mtu, "narrow_paths", len(next))
				p.pathMTUs = next
				setWant(p, p.want.Load())
			}
			p.mu.Unlock()
		}
	}
}

// withPathMTUs returns the Want with the discovered path MTUs, which are keyed by underlay address.
func withPathMTUs(w *Want, mtus map[netip.Addr]int) *Want {
	next := *w
	next.Nodes = slices.Clone(w.Nodes)
	for i, n := range next.Nodes {
		next.Nodes[i].PathMTU = mtus[n.Underlay]
	}
	return &next
}

// surveySchedule records when each node was first seen and when its path is surveyed next, by
// underlay address.
type surveySchedule map[netip.Addr]struct{ since, next time.Time }

// due returns the nodes that are due for a survey, and deletes the entries of removed nodes.
func (s *surveySchedule) due(nodes []Node, now time.Time) (due []Node) {
	next := make(surveySchedule, len(nodes))
	for _, n := range nodes {
		turn, known := (*s)[n.Underlay]
		if !known {
			turn.since = now
		}
		if !now.Before(turn.next) {
			due, turn.next = append(due, n), now.Add(min(now.Sub(turn.since), surveyPeriod))
		}
		next[n.Underlay] = turn
	}
	*s = next
	return due
}

// survey classifies nodes by the packet sizes that their tunnel carries.
type survey struct {
	silent, narrow, wide []Node
	// most is the result of largest for each narrow node.
	most []int
}

// surveyPaths probes nodes with small packets and with packets of mtu bytes.
func surveyPaths(ctx context.Context, netns string, w *Want, nodes []Node, mtu int) (s survey, err error) {
	err = namespace.In(netns, func() error {
		small, err := tunnelsCarry(ctx, w, nodes, smallEcho)
		if err != nil {
			return err
		}
		answering := chosen(nodes, small)
		full, err := tunnelsCarry(ctx, w, answering, mtu)
		if err != nil {
			return err
		}
		s = survey{silent: chosen(nodes, not(small)), narrow: chosen(answering, not(full)), wide: chosen(answering, full)}
		s.most, err = largest(ctx, s.narrow, mtu)
		return err
	})
	return s, err
}

// update returns the MTUs of the narrow paths to all nodes after a survey of some. A node that did
// not respond keeps its previous value.
func (s survey) update(before map[netip.Addr]int, all []Node) map[netip.Addr]int {
	mtus := make(map[netip.Addr]int)
	for _, n := range all {
		if mtu, ok := before[n.Underlay]; ok {
			mtus[n.Underlay] = mtu
		}
	}
	for _, n := range s.wide {
		delete(mtus, n.Underlay)
	}
	for i, n := range s.narrow {
		if s.most[i] > 0 {
			mtus[n.Underlay] = s.most[i]
		}
	}
	return mtus
}

// largest returns, for each node, the largest packet below size that the node itself replies to, in
// bytes. It returns 0 if there is no reply, for example because the node's firewall drops its
// input.
func largest(ctx context.Context, nodes []Node, size int) ([]int, error) {
	const parts = 16 // divisions of the remaining range in each round
	most, less, step := make([]int, len(nodes)), slices.Repeat([]int{size}, len(nodes)), make([]int, len(nodes))
	for {
		var echoes []echo.Request
		var of []int // node of each echo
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

// chosen returns the nodes for which yes is true.
func chosen(nodes []Node, yes []bool) (list []Node) {
	for i, n := range nodes {
		if yes[i] {
			list = append(list, n)
		}
	}
	return list
}

func not(list []bool) []bool {
	inverse := make([]bool, len(list))
	for i, v := range list {
		inverse[i] = !v
	}
	return inverse
}

// tunnelsCarry reports for each node whether it replies to packets of size bytes. Nodes that do not
// reply are probed again at an address that no task has. Their kernel's ICMP unreachable error
// returns over the same path, even if their firewall drops input to the node itself. This is only a
// fallback, because kernels rate-limit these errors.
func tunnelsCarry(ctx context.Context, w *Want, nodes []Node, size int) ([]bool, error) {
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

// unusedAddr returns the last IPv4 address of the first network, which no task gets.
func unusedAddr(w *Want) (netip.Addr, bool) {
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
