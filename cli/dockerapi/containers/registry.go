package containers

import (
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/dockerapi/rest"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

const (
	// registryBytes bounds the memory of all execs. Each counts as execOverhead plus its
	// command, so there are about 4,000 at most.
	registryBytes = 16 << 20
	execOverhead  = 4 << 10
)

// exec is a command that a client creates, starts and inspects by separate calls.
type exec struct {
	id, nodeID, containerID string
	command                 *insidepb.Command
	size                    *insidepb.Size
	streams

	claimed atomic.Bool
	// opened is closed once sessionID is set, or the start has failed.
	opened    chan struct{}
	sessionID string
	exitCode  atomic.Pointer[int]
}

func (e *exec) running() bool { return e.claimed.Load() && e.exitCode.Load() == nil }

func (e *exec) bytes() int { return execOverhead + proto.Size(e.command) + len(e.detachKeys) }

// finish records the exit status, or the one that stands for err.
func (e *exec) finish(code int, err error) {
	if failure, ok := errors.AsType[notExecuted](err); ok {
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

// registry remembers execs. Clients never delete one, so when it is full it forgets the
// oldest that are not running.
type registry struct {
	mu    sync.Mutex
	execs []*exec // oldest first
	bytes int
}

func (r *registry) add(e *exec) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.bytes+e.bytes() > registryBytes {
		i := slices.IndexFunc(r.execs, func(old *exec) bool { return !old.running() })
		if i < 0 {
			return rest.Errorf(http.StatusTooManyRequests, "%d execs are running; wait for one to end", len(r.execs))
		}
		r.bytes -= r.execs[i].bytes()
		r.execs = slices.Delete(r.execs, i, i+1)
	}
	r.execs, r.bytes = append(r.execs, e), r.bytes+e.bytes()
	return nil
}

func (r *registry) get(id string) (*exec, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range slices.Backward(r.execs) {
		if e.id == id {
			return e, nil
		}
	}
	return nil, rest.Missing(errdefs.ErrNotFound, "exec instance", id)
}

// claim returns an exec to the one caller that may start it, which must finish it.
func (r *registry) claim(id string) (*exec, error) {
	e, err := r.get(id)
	if err == nil && e.claimed.Swap(true) {
		return nil, rest.Errorf(http.StatusConflict, "exec command %s has already run", id)
	}
	return e, err
}

// runningIn returns the ids of the execs that run in a container.
func (r *registry) runningIn(containerID string) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.execs {
		if e.containerID == containerID && e.running() {
			ids = append(ids, e.id)
		}
	}
	return ids
}
