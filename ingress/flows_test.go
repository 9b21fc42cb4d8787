package ingress

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/wait"
)

// addFlowTo creates the conntrack entry that a packet to a task would leave.
func (n *labNode) addFlowTo(t *testing.T, task Task) {
	t.Helper()
	err := namespace.In(n.netns, func() error {
		c, err := conntrack.Dial(nil)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Create(conntrack.NewFlow(unix.IPPROTO_UDP, 0, netip.MustParseAddr("10.77.0.1"), desired.TaskAddrs(task)[0], 4001, 80, 3600, 0))
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestFlowsAreSweptOnlyAfterAChange(t *testing.T) {
	const interval = 20 * time.Millisecond
	l := newLab(t, 1, false)
	n := l.nodes[0]
	l.apply()
	a := l.task(0, "a")
	l.apply()
	n.tasks = nil
	l.applyNode(0, false)
	n.addFlowTo(t, a)

	n.plane.cfg.Resync = interval
	var sweeping sync.WaitGroup
	defer sweeping.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	sweeping.Go(func() { n.plane.sweepFlows(ctx) })
	for len(n.flowsTo(t, a)) > 0 {
		if !wait.Sleep(ctx, interval) {
			t.Fatal("the flow to a removed task was not swept")
		}
	}
	if len(n.plane.unswept) > 0 {
		t.Error("another sweep is pending, although nothing has changed")
	}
}
