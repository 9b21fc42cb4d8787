package ingress

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/pathmtu"
	"github.com/muster/muster/ingress/internal/probe"
	"github.com/muster/muster/ingress/internal/tunnel"
	"github.com/muster/muster/internal/wait"
)

const (
	// probeInterval is the time between the starts of two rounds of probes, unless a round takes longer.
	probeInterval = 2 * time.Second
	// maxReported limits the paths that a node reports, because each change of its findings is a raft write.
	maxReported = 8
)

// Unreachable holds the IDs of the nodes whose tunnels carry no traffic. It is immutable.
type Unreachable struct {
	// Plain applies to unencrypted networks, and Encrypted to all others.
	Plain, Encrypted map[string]bool
	// Silent has the nodes that respond on no overlay, among the stale nodes or, if Want.Leaderless is set, among all.
	// It changes within a second.
	Silent map[string]bool
}

// Monitor provides the results of the probes that a running Plane sends through its tunnels.
type Monitor struct {
	plane      *Plane
	changed    wait.Signal
	probed     wait.Signal // a round of probes has ended
	suspected  wait.Signal // there may be a new suspect
	signalsDue wait.Signal // the nodes that get offers or notices may have changed
	listening  probe.Listening
	endpoints  probe.Endpoints
	peerPorts  probe.PeerPorts

	mu          sync.Mutex
	unreachable Unreachable
	outages     []tunnel.Outage
	working     []tunnel.Path
	losses      []error
	missing     map[string]bool // see tunnel.Tracker.Missing
	responding  []string        // see tunnel.Suspects.Responding
}

// MonitorOf returns the monitor of a plane.
func MonitorOf(p *Plane) *Monitor { return p.monitor }

// Unreachable returns the nodes that new connections should avoid.
func (m *Monitor) Unreachable() Unreachable {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unreachable
}

// Changed notifies its single reader that the result of Unreachable has changed.
func (m *Monitor) Changed() <-chan struct{} { return m.changed }

// Trouble returns a [Finding] for each tunnel that loses many packets or all large packets, joined into one error. It
// sends nothing.
func (m *Monitor) Trouble(context.Context) error {
	p := m.plane
	m.mu.Lock()
	outages, working, errs := slices.Clone(m.outages), m.working, slices.Clone(m.losses)
	m.mu.Unlock()
	// A failure of this node explains its outages, and has its own finding.
	failed, cannotEncrypt := p.Trouble() != nil, p.encryption.Trouble() != nil
	outages = slices.DeleteFunc(outages, func(o tunnel.Outage) bool { return failed || o.Encrypted && cannotEncrypt })
	findings := p.prober(p.want.Load()).Explain(outages[:min(len(outages), maxReported)], working, p.pathLimits())
	for i := range min(len(findings), maxReported) {
		errs = append(errs, &findings[i])
	}
	return errors.Join(errs...)
}

// Listeners returns a [Finding] if a local task listens on a published port only in the wrong address family.
func (m *Monitor) Listeners(context.Context) error {
	w := m.plane.want.Load()
	if w == nil {
		return nil
	}
	return m.listening.Check(w, m.plane.cfg.netns)
}

// Settings returns a [Finding] for each setting of the host that disturbs forwarding, joined into one error.
func (m *Monitor) Settings(ctx context.Context) error {
	if m.plane.mtu.Load() == 0 {
		return nil // the plane has not enabled forwarding yet
	}
	findings, _ := m.plane.prober(m.plane.want.Load()).Devices(ctx) // the plane fails too if it cannot list devices
	var errs []error
	for _, f := range append(findings, m.plane.networkdFindings()...) {
		errs = append(errs, &f)
	}
	return errors.Join(errs...)
}

// ping probes the tunnels in rounds until ctx is done.
func (m *Monitor) ping(ctx context.Context) {
	p := m.plane
	var tracker tunnel.Tracker
	for start := time.Now(); wait.Sleep(ctx, wait.UntilNextRound(start, probeInterval)); {
		start = time.Now()
		if p.mtu.Load() == 0 {
			continue // there is no tunnel yet
		}
		w := desired.WithoutDown(p.want.Load())
		tracker.Leaderless = w.Leaderless
		paths, suspects := tracker.Next(tunnel.Paths(w, p.cfg.Port))
		var examined []tunnel.Outage
		var examining sync.WaitGroup
		examining.Go(func() { examined = tunnel.Examine(ctx, p.cfg.Netns, suspects) })
		attempts := make([]int, len(paths))
		answered, err := tunnel.Ping(ctx, p.cfg.Netns, w, paths, attempts)
		examining.Wait()
		if err != nil {
			p.log.DebugContext(ctx, "cannot probe the tunnels", "err", err)
		} else {
			tracker.Record(paths, answered, examined)
			m.measureLoss(ctx, &tracker, tracker.Suspects(paths, attempts))
		}
		m.publish(ctx, tracker.Status(), tracker.Missing())
	}
}

func (m *Monitor) measureLoss(ctx context.Context, tracker *tunnel.Tracker, paths []tunnel.Path) {
	if got, err := tunnel.Burst(ctx, m.plane.cfg.Netns, m.plane.want.Load(), paths); err == nil {
		tracker.RecordBursts(paths, got)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.losses = probe.Loss(tracker.Loss())
}

func (m *Monitor) publish(ctx context.Context, s tunnel.Status, missing map[string]bool) {
	next := Unreachable{Plain: nodeIDs(s.Down, false), Encrypted: nodeIDs(s.Down, true)}
	m.mu.Lock()
	defer m.mu.Unlock()
	next.Silent = m.unreachable.Silent
	m.outages, m.working, m.missing = s.Outages, s.Working, missing
	if len(missing) > 0 {
		m.suspected.Notify()
	}
	m.probed.Notify()
	if !reflect.DeepEqual(next, m.unreachable) {
		m.plane.log.InfoContext(ctx, "the set of unreachable nodes changed", "plain", len(next.Plain), "encrypted", len(next.Encrypted))
		m.unreachable = next
		m.changed.Notify()
	}
}

// nodeIDs returns the nodes of either the encrypted or the unencrypted paths, or nil if there are none.
func nodeIDs(paths []tunnel.Path, encrypted bool) map[string]bool {
	ids := make(map[string]bool)
	for _, p := range paths {
		if p.Encrypted == encrypted {
			ids[p.NodeID] = true
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return ids
}

// survey discovers the MTU of each working path and sets it on the routes to the path's node, until ctx is done. It
// uses probes (RFC 4821), because ICMP errors from routers may be filtered, and the kernel does not relay those errors
// to the senders of forwarded packets.
func (m *Monitor) survey(ctx context.Context) {
	p := m.plane
	var schedule pathmtu.Schedule
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.probed:
		}
		m.mu.Lock()
		working := m.working
		m.mu.Unlock()
		for paths := range slices.Chunk(schedule.Due(working, time.Now()), pathmtu.Batch) {
			w, before := p.want.Load(), p.pathLimits()
			found, err := pathmtu.Survey(ctx, p.cfg.Netns, w, paths, before)
			if err != nil {
				p.log.DebugContext(ctx, "cannot probe the path MTU to nodes", "err", err)
				continue
			}
			if next := before.Update(found, tunnel.Paths(w, p.cfg.Port)); !maps.Equal(next, before) {
				p.log.InfoContext(ctx, "path MTU to nodes changed", "narrow_paths", len(next))
				p.mu.Lock()
				p.pathMTUs = next
				p.setWant(p.want.Load())
				p.mu.Unlock()
			}
		}
	}
}

func (p *Plane) pathLimits() pathmtu.Limits {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pathMTUs
}
