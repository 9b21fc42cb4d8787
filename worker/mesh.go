package worker

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/wait"
)

const (
	// maxBatchDelay limits how long mesh changes are batched under load.
	maxBatchDelay = 20 * time.Millisecond
	// upTimeout limits how long a task waits for the node's network.
	upTimeout = 60 * time.Second
)

// mesh is the worker's interface to the data plane. It sets the kernel's desired state (an ingress.Want) and provides
// network status to tasks. It implements task.Mesh.
type mesh struct {
	plane        Plane
	due          wait.Signal   // the kernel's desired state may have changed
	up           latch         // tasks can be attached
	appliedIndex *lowWaterMark // the highest index of a Want that was fully applied
	lowWater     *lowWaterMark
	// guardOf reports whether a network policy restricts a task. It also returns the index of the first Want that is
	// certain to contain the policy.
	guardOf func(taskID string) (index uint64, guarded bool)
	// desiredIndex returns the index of the current desired state.
	desiredIndex func() uint64
	dnsSync      *dnsSync
}

func newMesh(plane Plane, names *dnsSync) *mesh {
	return &mesh{
		plane: plane, dnsSync: names, due: wait.NewSignal(), up: newLatch(), appliedIndex: newLowWaterMark(), lowWater: newLowWaterMark(),
		guardOf:      func(string) (uint64, bool) { return 0, false },
		desiredIndex: func() uint64 { return 0 },
	}
}

// run passes the desired state to the data plane whenever that state may have changed. After each round, run sleeps for
// as long as the round took, at most 20 ms. A burst of changes therefore uses no more than half a core, unless a round
// takes longer than 20 ms. The want callback returns the desired state, or nil to leave the kernel unchanged.
func (m *mesh) run(ctx context.Context, want func() *ingress.Want) error {
	m.due.Notify()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.due:
		}
		start := time.Now()
		if w := want(); w != nil {
			m.plane.Set(w)
		}
		if d := min(time.Since(start), maxBatchDelay); d > 0 && !wait.Sleep(ctx, d) {
			return nil
		}
	}
}

// applied records that the Want with the given index is programmed in the kernel.
func (m *mesh) applied(index uint64) {
	m.appliedIndex.raise(index)
	m.up.set()
}

// Up implements task.Mesh.
func (m *mesh) Up(ctx context.Context, taskID string) error {
	waiting, cancel := context.WithTimeout(ctx, upTimeout)
	defer cancel()
	select {
	case <-m.up.closed:
	case <-waiting.Done():
	}
	index, guarded := m.guardOf(taskID)
	if !guarded || ctx.Err() != nil {
		return ctx.Err() // if the network is not up, the later attach fails and reports why
	}
	if err := m.appliedIndex.wait(waiting, index); err != nil || waiting.Err() != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("the task's network policy was not applied to this node's kernel within %s: %w", upTimeout, errdefs.ErrUnavailable))
	}
	return nil
}

// Known implements task.Mesh.
func (m *mesh) Known(ctx context.Context, clientID string) {
	m.dnsSync.awaitClient(ctx, clientID)
	if clientID != kubename.HostClient {
		return
	}
	// The host's queries reach the resolver only through the kernel's rules for host pods.
	ctx, cancel := context.WithTimeout(ctx, resolverTimeout)
	defer cancel()
	_ = m.appliedIndex.wait(ctx, m.desiredIndex()) // like any task, the pod starts without DNS after the timeout
}

// Left implements task.Mesh.
func (m *mesh) Left(ctx context.Context, index uint64) error { return m.lowWater.wait(ctx, index) }

// Silent implements task.Mesh.
func (m *mesh) Silent(ctx context.Context, taskID string, ports []uint16) ([]uint16, error) {
	return m.plane.Silent(ctx, taskID, ports)
}

// listeners returns the TCP ports on which a task listens, if the data plane can list them.
func (m *mesh) listeners(ctx context.Context, taskID string) ([]uint16, error) {
	lister, ok := m.plane.(interface {
		Listeners(ctx context.Context, taskID string) ([]uint16, error)
	})
	if !ok {
		return nil, nil
	}
	return lister.Listeners(ctx, taskID)
}

// Listening returns the addresses at which a task listens on a TCP port, if the data plane can list them.
func (m *mesh) Listening(ctx context.Context, taskID string, port uint16) []netip.Addr {
	lister, ok := m.plane.(interface {
		Listening(ctx context.Context, taskID string, protocol uint8, port uint16) ([]netip.Addr, error)
	})
	if !ok {
		return nil
	}
	found, _ := lister.Listening(ctx, taskID, syscall.IPPROTO_TCP, port) // the addresses only explain a closed port
	return found
}

// Connections implements task.Mesh.
func (m *mesh) Connections(ctx context.Context, addrs []netip.Addr) (int, error) {
	return m.plane.Connections(ctx, addrs)
}
