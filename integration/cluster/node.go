package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/host/diskspace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/proto/role"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/worker/executor/executortest"
	"github.com/muster/muster/worker/volumes"
)

// gossipPort is the membership port that nodes advertise. Nothing listens on it.
const gossipPort = 7946

// Node is a simulated host, with the state that outlives its daemon.
type Node struct {
	// Name is the hostname, such as m1. It is also the node name.
	Name string
	// ID is the node ID; empty while the node is not in a cluster.
	ID string
	// Runtime runs the node's containers, Kernel applies the routing mesh, and Names resolves names for tasks.
	Runtime *executortest.Fake
	Kernel  *Kernel
	Names   *Names
	// Faults injects disk, network and clock faults.
	Faults *Faults
	// Meter holds the resource usage of the node's tasks.
	Meter Meter
	// HostFS has the node's host paths.
	HostFS HostFS
	// Responses are the samples of the node's proxy.
	Responses Responses
	// Log holds the log of the node's daemon.
	Log DaemonLog
	// Program is the installed muster binary.
	Program Program
	// DataAddr, if set, replaces the data-path address that the node reports to the managers.
	DataAddr string
	// GossipPortTaken simulates another process using the gossip port.
	GossipPortTaken atomic.Bool
	// Warning is the problem that the node's log drivers report; nil for none.
	Warning atomic.Pointer[string]
	// Fault is like Warning, with the details of a finding.
	Fault atomic.Pointer[finding.Error]

	// RouteTraffic is the traffic that the node's proxy reports, for any window; nil for none.
	RouteTraffic atomic.Pointer[[]*routestatspb.RouteTraffic]

	// Requests are the counters of the node's proxy, which the node records with Config.KeepStats.
	Requests Requests
	// Disk is the usage of the node's disk in its samples; nil for 10 of 100 GiB.
	Disk atomic.Pointer[diskspace.Usage]

	diskDelay atomic.Int64 // a time.Duration
	// ComparesVolumes is part of the description that the next daemon reports.
	ComparesVolumes atomic.Bool

	volumeStore atomic.Pointer[volumes.Store]
	starts      startLog
	boots       atomic.Int64 // counts the losses of power
	cluster     *Cluster
	addr        netip.Addr
	role        clusterpb.NodeRole // unspecified while in no cluster
	dir         string
	disk        *raftstore.Memory
	run         *daemonRun    // nil while the daemon is down
	done        chan struct{} // closed when the last run has exited
	gossipKeys  [][]byte      // guarded by Cluster.mu
}

// daemonRun is one run of a node's daemon.
type daemonRun struct {
	store atomic.Pointer[volumes.Store] // nil outside a cluster

	images imageStore
	of     *Node
	host   *host
	node   *node.Node
	stop   context.CancelFunc
	// stopRequested is true if a stop was requested; guarded by Cluster.mu.
	stopRequested bool
}

func (n *Node) isManager() bool {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.roleLocked() == role.Manager
}

// roleLocked returns the node's current role, or its last role if it is down.
func (n *Node) roleLocked() clusterpb.NodeRole {
	if n.run == nil {
		return n.role
	}
	return cmp.Or(n.run.node.Role(), n.role)
}

// ControlAddr is where others reach the node's control port.
func (n *Node) ControlAddr() string { return netip.AddrPortFrom(n.addr, controlPort).String() }

// GossipKeys are the keys that the node's gossip uses now.
func (n *Node) GossipKeys() [][]byte {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.gossipKeys
}

// current returns the current run of the node's daemon, or nil while it is down.
func (n *Node) current() *daemonRun {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.run
}

// take marks the node's daemon as down and returns its run.
func (n *Node) take() *daemonRun {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	l := n.run
	if l != nil {
		n.role = n.roleLocked()
		n.run, l.stopRequested = nil, true
	}
	return l
}

// store returns the node's raft store, or nil if it is not running one.
func (n *Node) store() *raftstore.Store {
	if l := n.current(); l != nil {
		return l.node.Store()
	}
	return nil
}

// start runs the node's daemon and waits until it has resumed its previous role.
func (n *Node) start() error {
	if n.done != nil {
		<-n.done // a process must be gone before the next one locks its files
	}
	ctx, stop := context.WithCancel(context.Background())
	l := &daemonRun{of: n, host: n.cluster.network.host(n.Name, n.addr), stop: stop}
	socket, err := l.host.ListenLocal()
	engine, engineErr := l.dockerAPI()
	if err := errors.Join(err, engineErr); err != nil {
		stop()
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	l.node = node.New(l.config())
	done := make(chan struct{})
	n.cluster.mu.Lock()
	n.run, n.done = l, done
	n.cluster.mu.Unlock()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.node.Run(ctx) })
	g.Go(func() error {
		return l.node.ServeLocal(ctx, socket, &localService{imageStore: &l.images, Local: node.Local{Node: l.node}, run: l})
	})
	g.Go(func() error { return engine.Run(ctx) })
	go func() {
		defer close(done)
		err := g.Wait()
		n.cluster.mu.Lock()
		stopRequested := l.stopRequested
		n.cluster.mu.Unlock()
		if err != nil || !stopRequested {
			n.cluster.t.Errorf("the daemon of %s exited: %v", n.Name, err)
		}
	}()
	select {
	case <-l.node.Resumed():
		return nil
	case <-done:
		return fmt.Errorf("start %s: the daemon exited", n.Name)
	}
}

// localService implements the requests from local users that a daemon handles itself.
type localService struct {
	*imageStore
	node.Local
	run *daemonRun
}

// genericResources returns the generic resources that the daemon is configured to offer.
func (n *Node) genericResources() []*clusterpb.GenericResource {
	offer, err := resource.ParseOffer(n.cluster.cfg.Generic[n.Name])
	n.cluster.must(err)
	return offer
}

// config returns the daemon's configuration for this simulated host.
func (l *daemonRun) config() node.Config {
	n := l.of
	return node.Config{
		Name: n.Name, Version: n.Program.get().GetVersion(), Installed: &n.Program, Generic: n.genericResources(), StateDir: n.dir, Memory: n.disk,
		Raft:         l.raftConfig(),
		Network:      l.host,
		GossipPort:   gossipPort,
		Gossip:       n.gossip,
		Machine:      l.machine,
		Repositories: n.cluster.Repositories,
		KeepStats:    n.cluster.cfg.KeepStats,
		Content:      emptyPeerService{},
		Services:     l.registerStandalone,
		Images:       n.cluster.Registry,
		Log:          l.logger(),

		DashboardAddr: n.cluster.cfg.Dashboards[n.Name],
	}
}
