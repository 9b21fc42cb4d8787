package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/ingress/gossip"
	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/network"
	whypb "github.com/muster/muster/proto/why/v1"
)

// gossiper runs the membership gossip with the keys and peers sent by the managers, and reports
// unresponsive nodes to this node's manager.
type gossiper struct {
	member  *member
	changed wait.Signal // signaled when the gossip keys change

	mu       sync.Mutex
	settings *dispatchpb.Settings
	seeds    []string
	peers    []*dispatchpb.Peer
	running  Gossip
	// started is when running was set, and broken is the error that stopped the previous attempt.
	started time.Time
	broken  error
}

func newGossiper(m *member) *gossiper {
	return &gossiper{member: m, changed: wait.NewSignal()}
}

// update stores the settings and peers sent by the managers. It does not block.
func (g *gossiper) update(s *dispatchpb.Settings, peers []*dispatchpb.Peer) {
	seeds := make([]string, 0, len(peers))
	for _, p := range peers {
		if p.GetGossipAddr() != "" {
			seeds = append(seeds, p.GetGossipAddr())
		}
	}
	g.mu.Lock()
	changed := g.settings == nil || !slices.EqualFunc(g.settings.GetGossipKeys(), s.GetGossipKeys(), slices.Equal[[]byte])
	g.settings, g.seeds, g.peers = s, seeds, peers
	g.mu.Unlock()
	if changed {
		g.changed.Notify()
	}
}

func (g *gossiper) last() (*dispatchpb.Settings, []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.settings, g.seeds
}

// managers returns the control addresses of the currently known managers.
func (g *gossiper) managers() []string {
	s, _ := g.last()
	epoch, announced := g.member.recoveryPeer.recovery()
	switch {
	case len(s.GetManagers()) > 0 && s.GetEpoch() >= epoch:
		return s.GetManagers()
	case len(announced) > 0:
		return announced
	}
	return g.member.settings.Managers
}

// encrypted reports whether all traffic between nodes is encrypted, according to the latest
// settings from the managers.
func (g *gossiper) encrypted() bool {
	if store := g.member.store; store != nil { // this node is a manager
		n, _ := store.State().Network(network.Ingress)
		return n.GetEncrypted()
	}
	s, _ := g.last()
	return slices.ContainsFunc(s.GetNetworks(), func(n *dispatchpb.Network) bool { return n.GetId() == network.Ingress && n.GetEncrypted() })
}

// view returns the gossip liveness of each node, including this one.
func (g *gossiper) view() map[string]string {
	g.mu.Lock()
	running := g.running
	g.mu.Unlock()
	liveness := make(map[string]string)
	if running == nil {
		return liveness
	}
	for id, m := range running.View() {
		liveness[id] = m.Liveness.String()
	}
	return liveness
}

// isIsolated reports whether gossip runs, but does not reach most peers. Indirect pings bypass any smaller blockage.
func (g *gossiper) isIsolated() bool {
	view := g.view()
	g.mu.Lock()
	defer g.mu.Unlock()
	absent := 0
	for _, p := range g.peers {
		if l := view[p.GetId()]; p.GetGossipAddr() != "" && l != gossip.Alive.String() && l != gossip.Left.String() {
			absent++
		}
	}
	return len(view) > 0 && 2*absent > len(g.seeds)
}

// probe reports the nodes whose gossip port does not respond.
func (g *gossiper) probe() (findings []*whypb.Finding) {
	g.mu.Lock()
	running, ok := g.running.(interface{ Probe() []gossip.Blocked })
	peers := g.peers
	g.mu.Unlock()
	if !ok {
		return nil
	}
	for _, b := range running.Probe() {
		f := &whypb.Finding{Text: fmt.Sprintf("node %s does not respond to gossip over %s: port %d is blocked between this node and that one, or its daemon is not running",
			b.Addr.Addr(), strings.ToUpper(strings.Join(b.Protocols, " and ")), b.Addr.Port())}
		f.Cause = whypb.Cause_CAUSE_GOSSIP_BLOCKED
		if i := slices.IndexFunc(peers, func(p *dispatchpb.Peer) bool { return p.GetGossipAddr() == b.Addr.String() }); i >= 0 {
			f.PeerId = peers[i].GetId()
		}
		for _, protocol := range b.Protocols {
			f.Commands = append(f.Commands, ingress.OpenPort(b.Addr.Addr(), protocol, g.member.node.cfg.GossipPort)...)
		}
		findings = append(findings, f)
	}
	return findings
}

// gossipRetry is the maximum backoff before this node restarts gossip.
const gossipRetry = 6 * time.Second

// gossipStartup is how long a new attempt must run before the previous failure ends.
const gossipStartup = time.Second

// run waits for the first keys, then gossips until ctx is done. A gossip failure does not affect
// the rest of the node, because gossip is only a hint. A node with no inbound port does not gossip.
func (g *gossiper) run(ctx context.Context) error {
	retry := wait.Jittered(500*time.Millisecond, gossipRetry)
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-g.changed:
		case <-again:
		}
		s, _ := g.last()
		if len(s.GetGossipKeys()) == 0 || g.member.settings.NoInbound {
			continue
		}
		start := time.Now()
		err := g.gossip(ctx, s)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // cancellation is not an error
		}
		if time.Since(start) > gossipRetry {
			retry.Reset()
		}
		g.setState(nil, err)
		again = time.After(retry.Next())
	}
}

// setState stores the running Gossip, or the error that stopped it.
func (g *gossiper) setState(running Gossip, broken error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running, g.started, g.broken = running, time.Now(), cmp.Or(broken, g.broken)
}

// check returns the reason why this node is not gossiping, if any.
func (g *gossiper) check(context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.broken == nil, g.running != nil && time.Since(g.started) >= gossipStartup:
		return nil
	case strings.Contains(g.broken.Error(), syscall.EADDRINUSE.Error()): // memberlist does not wrap the error
		return fmt.Errorf("%w: free the port, or start the daemon with another --gossip-port", g.broken)
	}
	return g.broken
}

func (g *gossiper) gossip(ctx context.Context, s *dispatchpb.Settings) error {
	m := g.member
	log := m.log.With("part", "gossip")
	running, err := m.node.cfg.Gossip(gossip.Config{
		ID:        m.identity().NodeID,
		BindAddr:  m.settings.ListenHost(),
		BindPort:  int(m.node.cfg.GossipPort),
		Advertise: m.settings.Advertise.Addr().String(),
		Keys:      s.GetGossipKeys(),
		Label:     s.GetClusterId(),
		Seeds:     func() []string { _, seeds := g.last(); return seeds },
		Log:       log,
	})
	if err != nil {
		return err
	}
	g.setState(running, nil)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return running.Run(ctx) })
	group.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-g.changed:
				s, _ := g.last()
				if err := running.SetKeys(s.GetGossipKeys()); err != nil {
					return errors.Join(errors.New("apply the cluster's gossip keys"), err)
				}
			case <-running.Changed():
				g.hint(running)
			}
		}
	})
	return group.Wait()
}

// hint reports unresponsive nodes to this node's manager, which then checks their sessions sooner.
// This has an effect only on the leader.
func (g *gossiper) hint(running Gossip) {
	if g.member.manager == nil {
		return
	}
	for id, m := range running.View() {
		if m.Liveness == gossip.Suspect || m.Liveness == gossip.Dead {
			g.member.manager.Suspect(id)
		}
	}
}
