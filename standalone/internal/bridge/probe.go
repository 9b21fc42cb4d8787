package bridge

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/muster/muster/ingress"
)

// warnPeriod is how often the host's firewalls are read while a bridge exists.
const warnPeriod = time.Minute

// Prober detects host firewalls that drop the traffic of bridge networks. An accept rule in our tables does not
// override a drop in another table.
type Prober struct {
	m     *Manager
	probe ingress.BridgeProbe

	// Only Manager.Run uses these fields.
	checked time.Time
	logged  string
}

// Obstructed returns an [*ingress.Finding] if a firewall drops the traffic of running containers. It sends test
// packets only after a firewall or the set of bridges has changed.
func (p *Prober) Obstructed(context.Context) error {
	if bridges := p.inUse(); len(bridges) > 0 {
		return p.probe.Obstructed(bridges)
	}
	return nil
}

// InUse reports whether a container runs in a bridge network with external access.
func (p *Prober) InUse() bool { return len(p.inUse()) > 0 }

// Diagnose sends test packets through the bridges that are in use. If there are none, it tests whether a new
// bridge would work.
func (p *Prober) Diagnose() []ingress.Finding {
	p.probe.Forget()
	err := p.probe.Obstructed(p.inUse())
	if f, ok := errors.AsType[*ingress.Finding](err); ok {
		return []ingress.Finding{*f}
	} else if err != nil {
		return []ingress.Finding{{Text: err.Error()}}
	}
	return nil
}

// warn logs each new finding once. The log is needed because a node outside a cluster reports no node conditions.
func (p *Prober) warn(ctx context.Context) {
	if time.Since(p.checked) < warnPeriod || !p.InUse() {
		return
	}
	p.checked = time.Now()
	err := p.Obstructed(ctx)
	if f, ok := errors.AsType[*ingress.Finding](err); ok && f.Text != p.logged {
		p.logged = f.Text
		p.m.cfg.Log.WarnContext(ctx, "a firewall drops the traffic of bridge networks", "err", err)
	} else if err == nil {
		p.logged = ""
	}
}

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
