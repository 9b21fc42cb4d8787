package inside

import (
	"context"
	"fmt"
	"syscall"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/archive"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor"
)

// Docker events that are emitted only for standalone containers.
const (
	eventExecCreate = "exec_create"
	eventResize     = "resize"
)

// Standalone controls the node's standalone containers.
type Standalone interface {
	// Find resolves a full ID, a name or an ID prefix. Get accepts only a full ID.
	Find(ref string) (*standalonepb.Container, error)
	Get(id string) (*standalonepb.Container, error)
	// Kill, Pause and Unpause check the container's state and emit their own events.
	Kill(ctx context.Context, id string, sig syscall.Signal) error
	Pause(ctx context.Context, id string) error
	Unpause(ctx context.Context, id string) error
	// Emit publishes an event. It does not block.
	Emit(c *standalonepb.Container, action string, attributes map[string]string)
	// Attach connects to the container's current process or, if it has none, to its next process.
	Attach(ctx context.Context, start *insidepb.Start) (executor.Process, error)
	// WithRoot calls f with the container's files and mounts, in any state of the container.
	WithRoot(ctx context.Context, id string, f func(archive.Root) error) error
}

// standalone finds a standalone container in any state.
func (s *Server) standalone(id string) (container, error) {
	c, err := s.Standalone.Get(id)
	t := &clusterpb.Task{Id: id, Spec: c.GetSpec().GetTask()}
	return container{id: id, task: t, spec: pod.Main(t.GetSpec()), standalone: c}, err
}

// runningStandalone finds a standalone container that has a process.
func (s *Server) runningStandalone(id string) (container, error) {
	c, err := s.standalone(id)
	if state := c.standalone.GetState(); err == nil && state != standalonepb.State_STATE_RUNNING && state != standalonepb.State_STATE_PAUSED {
		err = fmt.Errorf("container %s is not running: %w", c, errdefs.ErrFailedPrecondition)
	}
	return c, err
}

// checkStandaloneSession rejects a session that a standalone container does not support.
func (c container) checkStandaloneSession(start *insidepb.Start) error {
	switch {
	case start.GetDebug() != nil:
		return fmt.Errorf("%s is a standalone container: instead of debug, run a container with --pid container:%[1]s --network container:%[1]s: %w", c, errdefs.ErrFailedPrecondition)
	case start.GetAttach() != nil && start.GetStdin() && !c.spec.GetStdin():
		return fmt.Errorf("%s has no stdin: it was not created with --interactive: %w", c, errdefs.ErrFailedPrecondition)
	}
	return c.checkNotPaused()
}

// pauseStandalone freezes or thaws a standalone container, unless it is in that state already.
func (s *Server) pauseStandalone(ctx context.Context, id string, paused bool) error {
	switch c, err := s.runningStandalone(id); {
	case err != nil || paused == (c.standalone.GetState() == standalonepb.State_STATE_PAUSED):
		return err
	case paused:
		return s.Standalone.Pause(ctx, id)
	default:
		return s.Standalone.Unpause(ctx, id)
	}
}
