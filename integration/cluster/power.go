package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"runtime/debug"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Isolate partitions a node from all others, without notifying any of them.
func (c *Cluster) Isolate(n *Node) { c.network.isolate(n.Name, true) }

// Heal reconnects the given nodes, or all nodes if none is given.
func (c *Cluster) Heal(nodes ...*Node) {
	if len(nodes) == 0 {
		for _, n := range c.Nodes {
			c.network.isolate(n.Name, false)
		}
	}
	for _, n := range nodes {
		c.network.isolate(n.Name, false)
	}
}

// Crash kills a node's daemon, so that it writes and sends nothing more. Containers and the kernel
// keep running. It does nothing if the daemon is already down.
func (c *Cluster) Crash(n *Node) {
	c.t.Helper()
	l := n.take()
	if l == nil {
		return
	}
	l.host.kill()
	n.Faults.writing.Lock()
	disk, err := cloneDisk(n.disk)
	n.Faults.writing.Unlock()
	c.must(err)
	n.disk = disk
	l.stop()
}

// CrashAtEntry kills a manager's daemon as soon as its log has grown by the given number of entries,
// committed or not. It kills the daemon anyway when the time limit expires.
func (c *Cluster) CrashAtEntry(n *Node, further uint64, limit time.Duration) {
	c.t.Helper()
	first, _ := n.disk.Log.LastIndex() // never fails
	for start := time.Now(); time.Since(start) < limit; time.Sleep(latency / 4) {
		if last, _ := n.disk.Log.LastIndex(); last >= first+further {
			break
		}
	}
	c.Crash(n)
}

// CrashWhen kills a node's daemon as soon as a manager's state satisfies the predicate, before
// another node can act on that state. After a minute it kills the daemon anyway.
func CrashWhen(n *Node, is func(*state.State) bool) {
	c := n.cluster
	c.t.Helper()
	for start := time.Now(); time.Since(start) < time.Minute && !is(c.State()); {
		time.Sleep(latency / 2)
	}
	c.Crash(n)
}

// PowerOff stops a whole host, including its containers, and drops its connections silently.
// [Cluster.Restart] turns it on again.
func (c *Cluster) PowerOff(n *Node) {
	c.t.Helper()
	c.Isolate(n)
	c.Crash(n)
	n.Runtime.Reboot()
	n.boots.Add(1)
	n.Kernel.dropFences()
}

// Wipe erases all of a host's persistent state, like a new disk. Its daemon must be down. The host keeps its address.
func (n *Node) Wipe() {
	n.cluster.t.Helper()
	<-n.done
	n.cluster.must(os.RemoveAll(n.dir))
	n.cluster.must(os.MkdirAll(n.dir, 0o700))
	n.disk, n.ID, n.role = raftstore.NewMemory(), "", clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED
}

// Destroy removes a host permanently.
func (c *Cluster) Destroy(n *Node) {
	c.t.Helper()
	c.PowerOff(n)
	<-n.done
	delete(c.Nodes, n.Name)
}

// Readdress restarts the daemon with a new host address.
func (n *Node) Readdress(addr netip.Addr) {
	n.cluster.t.Helper()
	n.cluster.StopGracefully(n)
	n.addr = addr
	n.cluster.Restart(n)
}

// CopyFrom copies another node's state directory to a node that is not in a cluster. It stops both
// daemons.
func (n *Node) CopyFrom(original *Node) {
	c := n.cluster
	c.t.Helper()
	c.StopGracefully(original)
	c.StopGracefully(n)
	n.Wipe()
	c.must(os.CopyFS(n.dir, os.DirFS(original.dir)))
	disk, err := cloneDisk(original.disk)
	c.must(err)
	n.disk = disk
}

// ShutDown turns a host off as "systemctl poweroff" does. The error lists the tasks that remained when
// the time limit expired.
func (n *Node) ShutDown(limit time.Duration) error {
	c := n.cluster
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	err := n.current().node.Evacuate(ctx)
	c.StopGracefully(n)
	c.PowerOff(n)
	n.Runtime.Reboot()
	return err
}

// stopLimit is less than the TimeoutStopSec of the daemon's unit.
const stopLimit = 90 * time.Second

// StopGracefully stops a node's daemon, as systemd does. If the daemon does not stop within stopLimit, StopGracefully
// panics with the stacks of all goroutines. Without the panic, the daemon's timers would keep the fake clock running
// forever.
func (c *Cluster) StopGracefully(n *Node) {
	c.t.Helper()
	if l := n.take(); l != nil {
		l.stop()
		select {
		case <-n.done:
		case <-time.After(stopLimit):
			debug.SetTraceback("all")
			panic(fmt.Sprintf("%s: the daemon of %s has not stopped after %s", c.t.Name(), n.Name, stopLimit))
		}
	}
}

// Restart reconnects a node if it is isolated, and starts its daemon if that is down.
func (c *Cluster) Restart(n *Node) {
	c.t.Helper()
	c.Heal(n)
	if !c.Up(n) {
		c.must(n.start())
	}
}

// BootCutOff turns on a host that [Cluster.PowerOff] has stopped, and leaves it isolated.
func BootCutOff(n *Node) {
	n.cluster.t.Helper()
	n.cluster.must(n.start())
}

// Up reports whether the node's daemon is running.
func (c *Cluster) Up(n *Node) bool { return n.current() != nil }

// TransferLeadership moves leadership to another manager, as for a planned stop.
func (c *Cluster) TransferLeadership(ctx context.Context) {
	c.t.Helper()
	if s := c.Leader().store(); s != nil {
		if err := s.TransferLeadership(ctx); err != nil {
			c.t.Logf("transfer leadership: %v", err)
		}
	}
}
