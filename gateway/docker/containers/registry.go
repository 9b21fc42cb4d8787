package containers

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const (
	// registryBytes limits the memory of all stored execs. Each exec counts as execOverhead plus the size
	// of its command, so the registry holds at most about 4,000.
	registryBytes = 16 << 20
	execOverhead  = 4 << 10
	// maxAbandoned limits the number of terminal execs that keep running after their client has left.
	maxAbandoned = 32
)

// exec is a command that a client creates, starts and inspects by separate calls.
type exec struct {
	id, nodeID, containerID string
	command                 *insidepb.Command
	size                    *insidepb.Size
	streams
	// owner is the ID of the credential that created the exec, or "" for root.
	owner string
	// containerStart identifies the run of the container in which the exec was created.
	containerStart time.Time
	// eventID identifies the exec in events. If it is empty, the node uses the ID of the session.
	eventID string
	// outlivesClient keeps the command running after its client has disconnected.
	outlivesClient bool

	claimed atomic.Bool
	// opened is closed once sessionID is set, or the start has failed.
	opened    chan struct{}
	sessionID string
	hangUp    context.CancelFunc
	pid       atomic.Int64
	exitCode  atomic.Pointer[int]
}

func (e *exec) running() bool { return e.claimed.Load() && e.exitCode.Load() == nil }

// visibleTo reports whether the caller may see the exec. Its command may contain a password.
func (e *exec) visibleTo(ctx context.Context) bool {
	caller := call.ActingCredential(ctx)
	return caller == "" || caller == e.owner
}

func (e *exec) bytes() int { return execOverhead + proto.Size(e.command) + len(e.detachKeys) }

// finish records the exit status, or the status that corresponds to err.
func (e *exec) finish(code int, err error) {
	if failure, ok := errors.AsType[execError](err); ok {
		code = int(failure.GetCode())
	} else if err != nil {
		code = exitUnknown
	}
	e.exitCode.Store(&code)
}

// fail records that the command did not start.
func (e *exec) fail(err error) {
	e.finish(0, err)
	close(e.opened)
}

// registry stores execs. Clients never delete an exec, so a full registry has to evict. It picks the owner whose
// non-running execs use the most memory, and evicts the oldest of those execs.
type registry struct {
	mu    sync.Mutex
	execs []*exec // oldest first
	bytes int
	// abandoned has the execs that were passed to abandon, oldest first.
	abandoned []*exec
}

func (r *registry) add(e *exec) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.bytes+e.bytes() > registryBytes {
		i := r.nextToEvict()
		if i < 0 {
			return rest.Errorf(http.StatusTooManyRequests, "%d execs are running; wait for one to exit", len(r.execs))
		}
		r.deleteAt(i)
	}
	r.execs, r.bytes = append(r.execs, e), r.bytes+e.bytes()
	return nil
}

func (r *registry) deleteAt(i int) {
	r.bytes -= r.execs[i].bytes()
	r.execs = slices.Delete(r.execs, i, i+1)
}

// nextToEvict returns the index of the next exec to evict, or -1 if all are running.
func (r *registry) nextToEvict() int {
	bytes, most := make(map[string]int), ""
	for _, e := range r.execs {
		if !e.running() {
			if bytes[e.owner] += e.bytes(); bytes[e.owner] > bytes[most] {
				most = e.owner
			}
		}
	}
	return slices.IndexFunc(r.execs, func(e *exec) bool { return e.owner == most && !e.running() })
}

func (r *registry) get(ctx context.Context, id string) (*exec, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range slices.Backward(r.execs) {
		if e.id == id && e.visibleTo(ctx) {
			return e, nil
		}
	}
	return nil, rest.Missing(errdefs.ErrNotFound, "exec instance", id)
}

// claim reserves an exec for starting. Only the first caller succeeds, and it must finish the exec.
func (r *registry) claim(ctx context.Context, id string) (*exec, error) {
	e, err := r.get(ctx, id)
	if err == nil && e.claimed.Swap(true) {
		return nil, rest.Errorf(http.StatusConflict, "exec command %s has already run", id)
	}
	return e, err
}

// abandon records that the client has detached or disconnected from an exec that has a terminal. A shell would then
// wait for input forever and use up a session. If more than maxAbandoned execs are abandoned, the session of the oldest
// exec is therefore closed.
func (r *registry) abandon(e *exec) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abandoned = append(slices.DeleteFunc(r.abandoned, func(other *exec) bool { return !other.running() }), e)
	if len(r.abandoned) > maxAbandoned {
		r.abandoned[0].hangUp()
		r.abandoned = r.abandoned[1:]
	}
}

// idleIn returns the execs of a container that have exited or have not started.
func (r *registry) idleIn(containerID string) []*exec {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.execs), func(e *exec) bool { return e.containerID != containerID || e.running() })
}

// delete removes execs, unless they have been evicted already.
func (r *registry) delete(list []*exec) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range list {
		if i := slices.Index(r.execs, e); i >= 0 {
			r.deleteAt(i)
		}
	}
}

// runningIn returns the IDs of a container's running execs that are visible to the caller.
func (r *registry) runningIn(ctx context.Context, containerID string) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.execs {
		if e.containerID == containerID && e.running() && e.visibleTo(ctx) {
			ids = append(ids, e.id)
		}
	}
	return ids
}
