// Package whereabouts verifies node addresses. Tasks reach another node's host through the tunnel
// to that node, so a node that falsely claims an address would receive traffic meant for another
// host. The leader therefore connects to the node's control port at each address, where the node
// must present its certificate.
package whereabouts

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// timeout limits how long a node may take to respond at an address.
	timeout = 3 * time.Second
	// period is the interval between verifications. An address may have moved to another host while the node still
	// reports that address.
	period = 10 * time.Minute
	// minRetry is the initial backoff when a reported address could not be verified. It doubles up to
	// period.
	minRetry = time.Second
	// maxConcurrent is the number of nodes verified concurrently.
	maxConcurrent = 16
	// maxResults is the number of results in one log entry.
	maxResults = 500
	// recheckGap is the delay between two rounds of rechecks. A new leader uses these rounds to recheck the addresses
	// that its predecessor has verified.
	recheckGap = time.Second
)

// Store is the part of the replicated store that this package uses.
type Store interface {
	State() *state.State
	SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Config configures Run. All fields are required.
type Config struct {
	Store Store
	// Node opens a connection to the control port of the node with the given ID. It must not wait for
	// the connection to be established.
	Node func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger
}

// visit is the verification state of a node.
type visit struct {
	named    []string // addresses that the node reported
	instance string   // instance ID of the node's daemon
	inFlight bool
	pause    time.Duration
	next     time.Time
}

// verification is the result of a verification.
type verification struct {
	id    string
	addrs []string
}

// Run verifies node addresses until ctx is done, which happens when leadership is lost.
func Run(ctx context.Context, cfg Config) error {
	sub := cfg.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindNode })
	defer sub.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	visits, back, running := make(map[string]*visit), make(chan verification, maxResults), make(chan struct{}, maxConcurrent)
	for {
		due, delay := next(cfg.Store.State(), visits, time.Now())
		for _, n := range due {
			wg.Go(func() {
				running <- struct{}{}
				defer func() { <-running }()
				select {
				case back <- verification{n.GetId(), cfg.visit(ctx, n)}:
				case <-ctx.Done():
				}
			})
		}
		select {
		case <-ctx.Done():
			return nil
		case <-sub.C:
			sub.Take()
		case <-time.After(delay):
		case f := <-back:
			results := []verification{f}
			for range len(back) {
				results = append(results, <-back)
			}
			cfg.record(ctx, visits, results)
		}
		// Wait longer in a larger cluster, because each round iterates over all nodes.
		wait.Sleep(ctx, clustersize.UpdateWindow(len(visits))/4)
	}
}

// next returns the nodes to verify now and the delay until more may be due. It marks the returned
// nodes as in progress.
func next(st *state.State, visits map[string]*visit, now time.Time) (due []*clusterpb.Node, delay time.Duration) {
	verified := 0
	for id, v := range visits {
		if _, exists := st.Node(id); !exists && !v.inFlight {
			delete(visits, id)
		}
	}
	delay = period
	for n := range st.Nodes() {
		if !lifecycle.Connected(n) || n.GetDescription().GetControlAddr() == "" {
			continue
		}
		v, named := visits[n.GetId()], Named(n.GetDescription())
		if v == nil {
			v = new(visit)
			visits[n.GetId()] = v
			if slices.Equal(n.GetFound(), named) {
				*v = visit{named: named, instance: n.GetStatus().GetInstance(), next: now.Add(time.Duration(verified/maxConcurrent) * recheckGap)}
				verified++
			}
		}
		if !slices.Equal(v.named, named) || v.instance != n.GetStatus().GetInstance() {
			v.pause, v.next = 0, time.Time{}
		}
		switch {
		case v.inFlight:
		case v.next.After(now):
			delay = min(delay, v.next.Sub(now))
		default:
			v.named, v.instance, v.inFlight = named, n.GetStatus().GetInstance(), true
			due = append(due, n)
		}
	}
	return due, delay
}

// Named returns the addresses that a node reports, sorted.
func Named(d *clusterpb.NodeDescription) (addrs []string) {
	for _, text := range append([]string{d.GetDataAddr()}, d.GetAddresses()...) {
		if a, err := netip.ParseAddr(text); err == nil {
			addrs = append(addrs, a.Unmap().String())
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// visit returns the reported addresses at which the node is reachable.
func (c Config) visit(ctx context.Context, n *clusterpb.Node) (at []string) {
	_, port, err := net.SplitHostPort(n.GetDescription().GetControlAddr())
	if err != nil || ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var all sync.WaitGroup
	named := Named(n.GetDescription())
	is := make([]bool, len(named))
	for i, addr := range named {
		all.Go(func() { is[i] = c.isReachableAt(ctx, n.GetId(), net.JoinHostPort(addr, port)) })
	}
	all.Wait()
	for i, addr := range named {
		if is[i] {
			at = append(at, addr)
		}
	}
	return at
}

// isReachableAt reports whether the node with that ID accepts a connection at addr.
func (c Config) isReachableAt(ctx context.Context, id, addr string) bool {
	conn, err := c.Node(id, addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	for {
		conn.Connect()
		s := conn.GetState()
		if s == connectivity.Ready {
			return true
		}
		if !conn.WaitForStateChange(ctx, s) {
			return false
		}
	}
}

// record stores the nodes' verified addresses and schedules their next verification.
func (c Config) record(ctx context.Context, visits map[string]*visit, results []verification) {
	var changes []*raftpb.Change
	for _, f := range results {
		v := visits[f.id]
		v.inFlight = false
		v.pause = wait.Double(v.pause, minRetry, period)
		if slices.Equal(f.addrs, v.named) {
			v.pause = period
		}
		v.next = time.Now().Add(v.pause)
		if n, ok := c.Store.State().Node(f.id); ok && !slices.Equal(n.GetFound(), f.addrs) && ctx.Err() == nil {
			c.Log.InfoContext(ctx, "verified node addresses", "node", f.id, "at", f.addrs, "named", v.named)
			changes = append(changes, state.ObserveNode(&raftpb.ObserveNode{Id: f.id, Found: &raftpb.NodeAddresses{Addresses: f.addrs}}))
		}
	}
	if len(changes) > 0 && c.Store.Propose(ctx, changes...) != nil {
		for _, change := range changes {
			visits[change.GetObserveNode().GetId()].next = time.Now().Add(minRetry)
		}
	}
}
