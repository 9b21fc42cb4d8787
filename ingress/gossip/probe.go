package gossip

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/errgroup"
)

const (
	probeTimeout = 2 * time.Second
	// probePings is the number of pings that must be lost before UDP counts as blocked. Each times out after 500 ms.
	probePings = 3
	// maxConcurrentProbes limits the seeds that are probed concurrently.
	maxConcurrentProbes = 64
)

type instance struct {
	list      *memberlist.Memberlist
	transport memberlist.Transport
}

// Blocked is a seed that does not respond over one or both protocols.
type Blocked struct {
	Addr netip.AddrPort
	// Protocols has "tcp", "udp" or both.
	Protocols []string
}

// Probe contacts each seed over TCP and UDP. The view does not reveal a blocked protocol, because gossip falls back to
// the other protocol and to indirect pings. Probe returns nil unless Run is running.
func (g *Gossip) Probe() []Blocked {
	r := g.running.Load()
	if r == nil {
		return nil
	}
	seeds := g.cfg.Seeds()
	results := make([]Blocked, len(seeds))
	var all errgroup.Group
	all.SetLimit(maxConcurrentProbes)
	for i, seed := range seeds {
		if addr, err := netip.ParseAddrPort(g.withPort(seed)); err == nil {
			all.Go(func() error { results[i] = r.probe(addr); return nil })
		}
	}
	_ = all.Wait() // the results hold the failures
	return slices.DeleteFunc(results, func(b Blocked) bool { return len(b.Protocols) == 0 })
}

func (r *instance) probe(addr netip.AddrPort) Blocked {
	b := Blocked{Addr: addr}
	if conn, err := r.transport.DialTimeout(addr.String(), probeTimeout); err != nil {
		b.Protocols = append(b.Protocols, "tcp")
	} else {
		conn.Close()
	}
	for range probePings {
		if _, err := r.list.Ping("", net.UDPAddrFromAddrPort(addr)); err == nil {
			return b
		}
	}
	b.Protocols = append(b.Protocols, "udp")
	return b
}
