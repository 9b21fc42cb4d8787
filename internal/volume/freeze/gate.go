package freeze

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/proto/pod"
)

// exclusive is the weight with which a freeze acquires a workload's semaphore.
const exclusive = math.MaxInt64

// Gate keeps the runtime's operations on a workload from overlapping with a freeze. A workload is a standalone
// container, or a task with all its containers. The zero value is ready to use.
type Gate struct {
	mu        sync.Mutex
	workloads map[string]*workload
}

type workload struct {
	access *semaphore.Weighted
	// users counts the holders of access and the waiters.
	users int
	// frozen is the total duration of past freezes. since is the start of the current one, or zero.
	frozen time.Duration
	since  time.Time
}

// Enter waits until a container's workload is not frozen, and delays further freezes until leave is called. Calls must
// not be nested. If ctx ends first, the error is Unavailable.
func (g *Gate) Enter(ctx context.Context, containerID string) (leave func(), err error) {
	id := pod.TaskID(containerID)
	w := g.ref(id)
	if !w.access.TryAcquire(1) && w.access.Acquire(ctx, 1) != nil {
		g.unref(id)
		return nil, fmt.Errorf("the container is frozen for a volume snapshot: %w", errdefs.ErrUnavailable)
	}
	return func() {
		w.access.Release(1)
		g.unref(id)
	}, nil
}

// close waits for a workload's operations, and blocks new ones until open is called.
func (g *Gate) close(ctx context.Context, id string) (open func(), err error) {
	w := g.ref(id)
	if err := w.access.Acquire(ctx, exclusive); err != nil {
		g.unref(id)
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w.since = time.Now()
	return func() {
		g.mu.Lock()
		w.frozen, w.since = w.frozen+time.Since(w.since), time.Time{}
		g.mu.Unlock()
		w.access.Release(exclusive)
		g.unref(id)
	}, nil
}

// FrozenFor implements [Meter].
func (g *Gate) FrozenFor(containerID string) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch w := g.workloads[pod.TaskID(containerID)]; {
	case w == nil:
		return 0
	case w.since.IsZero():
		return w.frozen
	default:
		return w.frozen + time.Since(w.since)
	}
}

// Delete drops the record of a workload that was removed.
func (g *Gate) Delete(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w := g.workloads[id]; w != nil && w.users == 0 {
		delete(g.workloads, id)
	}
}

func (g *Gate) ref(id string) *workload {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.workloads == nil {
		g.workloads = make(map[string]*workload)
	}
	if g.workloads[id] == nil {
		g.workloads[id] = &workload{access: semaphore.NewWeighted(exclusive)}
	}
	g.workloads[id].users++
	return g.workloads[id]
}

func (g *Gate) unref(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.workloads[id]
	w.users--
	if w.users == 0 && w.frozen == 0 {
		delete(g.workloads, id)
	}
}
