package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/cli/daemon/node"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/worker/executor/executortest"
)

// gossipPort is what nodes call their membership port. Nobody listens there.
const gossipPort = 7946

// Node is a machine: what outlives its daemon.
type Node struct {
	// Name of the machine, such as m1; nodes are called by it.
	Name string
	// ID is what the cluster knows it by; empty while it is in none.
	ID string
	// Runtime runs its containers, Kernel holds its mesh, Names answers its tasks.
	Runtime *executortest.Fake
	Kernel  *Kernel
	Names   *Names
	// Faults are those of its disk, network and clock.
	Faults *Faults
	// Meter has what its tasks use.
	Meter Meter
	// Log has what its daemon logged.
	Log DaemonLog
	// Program is the muster that is installed on it.
	Program Program
	// DataAddr, if set, replaces the data-path address that the node reports to the managers.
	DataAddr string
	// GossipPortTaken: another process has the gossip port.
	GossipPortTaken atomic.Bool
	// Warning is the problem that its log drivers report; nil for none.
	Warning atomic.Pointer[string]

	diskDelay  atomic.Int64 // a time.Duration
	cluster    *Cluster
	addr       netip.Addr
	role       clusterpb.NodeRole // unspecified while in no cluster
	dir        string
	disk       *raftstore.Memory
	life       *life         // nil while the daemon is down
	ended      chan struct{} // closed when the last life is over
	gossipKeys [][]byte      // guarded by Cluster.mu
}

// life is one run of a node's daemon.
type life struct {
	of   *Node
	host *host
	node *node.Node
	stop context.CancelFunc
	// asked: somebody wants it to end; guarded by Cluster.mu.
	asked bool
}

func (n *Node) manages() bool {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.roleLocked() == role.Manager
}

// roleLocked is what the node runs as, or did last.
func (n *Node) roleLocked() clusterpb.NodeRole {
	if n.life == nil {
		return n.role
	}
	return cmp.Or(n.life.node.Role(), n.role)
}

// ControlAddr is where others reach the node's control port.
func (n *Node) ControlAddr() string { return netip.AddrPortFrom(n.addr, controlPort).String() }

// GossipKeys are the keys that the node's gossip uses now.
func (n *Node) GossipKeys() [][]byte {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.gossipKeys
}

// current is the life of the node's daemon; nil while it is down.
func (n *Node) current() *life {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.life
}

// take makes the node's daemon count as down.
func (n *Node) take() *life {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	l := n.life
	if l != nil {
		n.role = n.roleLocked()
		n.life, l.asked = nil, true
	}
	return l
}

// store is the node's member of the replicated store; nil while there is none.
func (n *Node) store() *raftstore.Store {
	if l := n.current(); l != nil {
		return l.node.Store()
	}
	return nil
}

// start runs the daemon of the node, and waits until it has resumed what it
// was.
func (n *Node) start() error {
	if n.ended != nil {
		<-n.ended // a process must be gone before the next one locks its files
	}
	ctx, stop := context.WithCancel(context.Background())
	l := &life{of: n, host: n.cluster.network.host(n.Name, n.addr), stop: stop}
	socket, err := l.host.ListenLocal()
	engine, engineErr := l.dockerAPI()
	if err := errors.Join(err, engineErr); err != nil {
		stop()
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	l.node = node.New(l.config())
	ended := make(chan struct{})
	n.cluster.mu.Lock()
	n.life, n.ended = l, ended
	n.cluster.mu.Unlock()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.node.Run(ctx) })
	g.Go(func() error {
		return l.node.ServeLocal(ctx, socket, &answers{Local: node.Local{Node: l.node}, life: l})
	})
	g.Go(func() error { return engine.Run(ctx) })
	go func() {
		defer close(ended)
		err := g.Wait()
		n.cluster.mu.Lock()
		asked := l.asked
		n.cluster.mu.Unlock()
		if err != nil || !asked {
			n.cluster.t.Errorf("the daemon of %s ended: %v", n.Name, err)
		}
	}()
	select {
	case <-l.node.Resumed():
		return nil
	case <-ended:
		return fmt.Errorf("start %s: its daemon ended", n.Name)
	}
}

// answers are what a daemon answers to users of its machine by itself.
type answers struct {
	imageStore
	node.Local
	life *life
}

// offer is what the daemon was told to offer.
func (n *Node) offer() []*clusterpb.GenericResource {
	offer, err := resource.ParseOffer(n.cluster.cfg.Generic[n.Name])
	n.cluster.must(err)
	return offer
}

// config stands the daemon on the machine.
func (l *life) config() node.Config {
	n := l.of
	return node.Config{
		Name: n.Name, Version: n.Program.get().GetVersion(), Installed: &n.Program, Generic: n.offer(), StateDir: n.dir, Memory: n.disk,
		Raft:       l.raftConfig(),
		Network:    l.host,
		GossipPort: gossipPort,
		Gossip:     n.gossip,
		Machine:    l.machine,
		KeepStats:  n.cluster.cfg.KeepStats,
		Content:    content{},
		Images:     n.cluster.Registry,
		Log:        l.logger(),
	}
}
