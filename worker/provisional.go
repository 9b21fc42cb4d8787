package worker

import (
	"context"
	"sync/atomic"

	"github.com/muster/muster/internal/wait"
)

// inventoryGate keeps the images and volumes of a joining node out of the cluster while the join can still fail.
// Otherwise the managers would record the volumes as lost with the node, and their orders could delete the host's data.
type inventoryGate struct {
	provisional atomic.Bool
	reregister  wait.Signal
	// sent is true if the latest registration included the images and volumes.
	sent atomic.Bool
	// open is set once the node reports its images and volumes and follows the orders for them.
	open latch
}

func newInventoryGate(provisional bool) *inventoryGate {
	g := &inventoryGate{reregister: wait.NewSignal(), open: newLatch()}
	g.provisional.Store(provisional)
	if !provisional {
		g.open.set()
	}
	return g
}

func (g *inventoryGate) isOpen() bool {
	select {
	case <-g.open.closed:
		return true
	default:
		return false
	}
}

// whenOpen calls run once the gate is open, unless ctx is done first.
func (g *inventoryGate) whenOpen(ctx context.Context, run func(context.Context) error) error {
	select {
	case <-g.open.closed:
		return run(ctx)
	case <-ctx.Done():
		return nil
	}
}

// Confirm ends the provisional state of a worker. It waits until the managers have recorded the node's images and
// volumes. If ctx is done first, the worker continues to try.
func (w *Worker) Confirm(ctx context.Context) error {
	if w.inventory.provisional.Swap(false) {
		w.inventory.reregister.Notify()
	}
	select {
	case <-w.inventory.open.closed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
