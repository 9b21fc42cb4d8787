// Package inside serves the calls that give users access to a node's running tasks and standalone containers: exec,
// attach, debug, cp, port-forward, top, kill and pause. See DESIGN.md.
package inside

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/task"
)

// runtimeTimeout limits calls to the runtime in case it hangs.
const runtimeTimeout = 30 * time.Second

// explainTimeout annotates a runtime timeout to identify containerd as the cause.
func explainTimeout(err error) error {
	if errdefs.IsDeadlineExceeded(err) {
		return fmt.Errorf("containerd on the task's node is not responding: %w", err)
	}
	return err
}

// Server implements InsideService.
type Server struct {
	insidepb.UnimplementedInsideServiceServer

	Runtime executor.Inside
	// Controllers returns the controllers of the node's tasks, by task ID.
	Controllers func() map[string]*task.Controller
	// Record emits an event for an action on a task by the caller in ctx. It does not block.
	Record func(ctx context.Context, taskID, action string, attributes map[string]string)
	// Standalone, if set, makes this the server for standalone containers. Controllers and Record are then unused.
	Standalone Standalone
	Log        *slog.Logger

	sessions sessions
	forwards recentEvents
}

// Run cleans up after the sessions of an earlier daemon. When ctx is done, it hangs up all
// sessions.
func (s *Server) Run(ctx context.Context) error {
	s.kind().sweep(ctx)
	<-ctx.Done()
	s.sessions.shutDown()
	return nil
}

// Tasks yields the node's tasks with their locally observed status.
func (s *Server) Tasks() iter.Seq[*clusterpb.Task] {
	return func(yield func(*clusterpb.Task) bool) {
		for _, c := range s.Controllers() {
			if !yield(observed(c)) {
				return
			}
		}
	}
}

func observed(c *task.Controller) *clusterpb.Task {
	now := c.Snapshot()
	t := proto.CloneOf(now.Task)
	t.Status = now.Status
	return t
}

// receiveFirst receives the first message of a stream. It validates the message in the same way as the API's request
// gate validates unary requests.
func receiveFirst[M proto.Message](recv func() (M, error)) (M, error) {
	m, err := recv()
	if err != nil {
		return m, err
	}
	return m, text.Check(m)
}

// ListProcesses lists a container's processes.
func (s *Server) ListProcesses(ctx context.Context, r *insidepb.ListProcessesRequest) (*insidepb.ListProcessesResponse, error) {
	c, err := s.kind().running(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()
	c.record(ctx, event.Top)
	list, err := s.Runtime.Processes(ctx, c.id)
	return list, explainTimeout(err)
}

// KillContainer sends a signal to a container's main process.
func (s *Server) KillContainer(ctx context.Context, r *insidepb.KillContainerRequest) (*insidepb.KillContainerResponse, error) {
	sig, err := spec.Signal(r.GetSignal())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()
	return &insidepb.KillContainerResponse{}, s.kind().kill(ctx, r.GetContainerId(), sig)
}

// ResizeContainer sets the terminal size of a container's main process.
func (s *Server) ResizeContainer(ctx context.Context, r *insidepb.ResizeContainerRequest) (*insidepb.ResizeContainerResponse, error) {
	if err := checkSize(r.GetSize()); err != nil {
		return nil, err
	}
	c, err := s.kind().running(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	return &insidepb.ResizeContainerResponse{}, explainTimeout(s.kind().resize(ctx, c, r.GetSize()))
}

// PauseTask freezes or thaws a task.
func (s *Server) PauseTask(ctx context.Context, r *insidepb.PauseTaskRequest) (*insidepb.PauseTaskResponse, error) {
	return &insidepb.PauseTaskResponse{}, s.kind().setPaused(ctx, r.GetTaskId(), r.GetPaused())
}
