package scenario

import (
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
)

// Signals records stop signals, and whether a live node's mesh still routed to the task.
type Signals struct {
	c  *cluster.Cluster
	Mu sync.Mutex
	// Early lists the signals that were sent while a node still routed connections to the task.
	Early []string
	Count int
	last  time.Time
}

// WatchSignals records the stop signals of all tasks from now on.
func WatchSignals(c *cluster.Cluster) *Signals {
	s := &Signals{c: c}
	c.OnSignal(s.signalled)
	return s
}

// Seen returns how many signals there were and when the last one came.
func (s *Signals) Seen() (count int, last time.Time) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Count, s.last
}

func (s *Signals) signalled(_ *cluster.Node, t *clusterpb.Task) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.Count++
	s.last = time.Now()
	if t.GetDesired() < lifecycle.Shutdown {
		return // the task is stopped for being unhealthy, not because a shutdown was requested
	}
	for _, a := range network.Addresses(t.GetAttachments()) {
		for _, n := range s.c.Nodes {
			if addr := netip.MustParseAddr(a); s.c.Up(n) && (n.Kernel.LeadsTo(addr) || n.Names.LeadsTo(addr)) {
				s.Early = append(s.Early, fmt.Sprintf("%s was signaled while the mesh or DNS on %s still routed to it", cluster.Line(t), n.Name))
			}
		}
	}
}
