package bridge

import (
	"slices"

	"github.com/muster/muster/ingress"
)

// Prober detects host firewalls that drop the traffic of bridge networks. An accept rule in our tables does not
// override a drop in another table.
type Prober struct {
	m     *Manager
	probe ingress.BridgeProbe
}

// Obstructed returns an [*ingress.Finding] if a firewall drops the traffic of running containers. If there are none, it
// tests whether a new bridge would work. It sends test packets only after a firewall or the set of bridges has changed.
func (p *Prober) Obstructed() error { return p.probe.Obstructed(p.inUse()) }

// Expire makes the next call of Obstructed send test packets.
func (p *Prober) Expire() { p.probe.Forget() }

// InUse reports whether a container runs in a bridge network with external access.
func (p *Prober) InUse() bool { return len(p.inUse()) > 0 }

// inUse returns the bridges with external access and a container.
func (p *Prober) inUse() (bridges []ingress.Bridge) {
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	for _, n := range p.m.activeNetworks() {
		users := p.m.users(n)
		i := slices.IndexFunc(users, func(s *sandbox) bool { return p.m.pending[s.id] == nil })
		if n.internal || i < 0 {
			continue
		}
		e := users[i].in(n.id)
		bridges = append(bridges, ingress.Bridge{
			Device: n.device, MAC: [6]byte(macOf(n.subnets[0].gateway)), Netns: users[i].netns, Interface: e.iface, Addrs: e.hostAddrs(),
		})
	}
	return bridges
}
