// Package inside serves the calls that give users access to a node's running tasks and standalone containers: exec,
// attach, debug, cp, port-forward, top, kill and pause. See DESIGN.md.
package inside

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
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
	if s.Standalone == nil { // only tasks have debug containers
		s.sweep(ctx)
	}
	<-ctx.Done()
	s.sessions.shutDown()
	return nil
}

func (s *Server) sweep(ctx context.Context) {
	sweep := func() (struct{}, error) { return struct{}{}, s.Runtime.Sweep(ctx, s.sessions.has) }
	_, err := wait.Retry(ctx, wait.Jittered(500*time.Millisecond, time.Minute), 15*time.Minute, sweep)
	if err != nil && ctx.Err() == nil {
		s.Log.WarnContext(ctx, "cannot remove old debug containers", "err", err)
	}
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

// container is a running container of one of the node's tasks, or a standalone container.
type container struct {
	id   string
	task *clusterpb.Task
	spec *clusterpb.ContainerSpec
	// standalone is nil for a task's container. For a standalone container, task has only an ID and a spec.
	standalone *standalonepb.Container
}

// String returns the container's user-facing name.
func (c container) String() string {
	if c.standalone != nil {
		return c.standalone.GetName()
	}
	if c.spec.GetName() == "" {
		return pod.ShortName(c.task)
	}
	return pod.ShortName(c.task) + ":" + c.spec.GetName()
}

// checkNotPaused rejects operations that would hang in a frozen container.
func (c container) checkNotPaused() error {
	if c.standalone.GetState() == standalonepb.State_STATE_PAUSED {
		return fmt.Errorf("container %[1]s is paused: run \"muster unpause %[1]s\" first: %w", c, errdefs.ErrFailedPrecondition)
	}
	if c.task.GetStatus().GetPaused() {
		return fmt.Errorf("task %[1]s is paused: run \"muster unpause %[1]s\" first: %w", pod.ShortName(c.task), errdefs.ErrFailedPrecondition)
	}
	return nil
}

// running finds a running container. Every ID is validated here before it reaches the runtime.
func (s *Server) running(id string) (container, error) {
	if s.Standalone != nil {
		return s.runningStandalone(id)
	}
	var t *clusterpb.Task
	if controller := s.Controllers()[pod.TaskID(id)]; controller != nil {
		t = observed(controller)
	}
	for i, one := range t.GetSpec().GetContainers() {
		if pod.ContainerID(t.GetId(), one.GetName()) != id {
			continue
		}
		c := container{id: id, task: t, spec: one}
		switch status := pod.StatusAt(t.GetStatus(), i); {
		case status.GetState() == pod.Waiting:
			return c, fmt.Errorf("%s has not started: %w", c, errdefs.ErrFailedPrecondition)
		case pod.Ended(status):
			return c, fmt.Errorf("%s has exited: %w", c, errdefs.ErrFailedPrecondition)
		}
		return c, nil
	}
	return container{}, errdefs.ErrNotFound.WithMessage("this node has no container " + text.Quote(id))
}

// record emits an event. attributes are alternating keys and values.
func (s *Server) record(ctx context.Context, c container, action string, attributes ...string) {
	all := make(map[string]string)
	for i := 0; i+1 < len(attributes); i += 2 {
		all[attributes[i]] = attributes[i+1]
	}
	if c.standalone != nil {
		s.Standalone.Emit(c.standalone, action, all)
		return
	}
	if c.spec.GetName() != "" {
		all["container"] = c.spec.GetName()
	}
	s.Record(ctx, c.task.GetId(), action, all)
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
	c, err := s.running(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()
	s.record(ctx, c, event.Top)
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
	if s.Standalone != nil {
		return &insidepb.KillContainerResponse{}, s.Standalone.Kill(ctx, r.GetContainerId(), sig)
	}
	c, err := s.running(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	s.record(ctx, c, event.Kill, "signal", strconv.Itoa(int(sig)))
	return &insidepb.KillContainerResponse{}, explainTimeout(s.Runtime.Kill(ctx, c.id, sig))
}

// ResizeContainer sets the terminal size of a container's main process.
func (s *Server) ResizeContainer(ctx context.Context, r *insidepb.ResizeContainerRequest) (*insidepb.ResizeContainerResponse, error) {
	if err := checkSize(r.GetSize()); err != nil {
		return nil, err
	}
	c, err := s.running(r.GetContainerId())
	if err != nil {
		return nil, err
	}
	if c.standalone != nil {
		s.record(ctx, c, eventResize, "height", fmt.Sprint(r.GetSize().GetRows()), "width", fmt.Sprint(r.GetSize().GetColumns()))
	}
	return &insidepb.ResizeContainerResponse{}, explainTimeout(s.Runtime.Resize(ctx, c.id, r.GetSize()))
}

// PauseTask freezes or thaws a task.
func (s *Server) PauseTask(ctx context.Context, r *insidepb.PauseTaskRequest) (*insidepb.PauseTaskResponse, error) {
	if s.Standalone != nil {
		return &insidepb.PauseTaskResponse{}, s.pauseStandalone(ctx, r.GetTaskId(), r.GetPaused())
	}
	c := s.Controllers()[r.GetTaskId()]
	if c == nil {
		return nil, errdefs.ErrNotFound.WithMessage("this node has no task " + text.Quote(r.GetTaskId()))
	}
	if err := task.SetPaused(ctx, c, r.GetPaused()); err != nil {
		return nil, err
	}
	action := event.Unpause
	if r.GetPaused() {
		action = event.Pause
	}
	s.Record(ctx, r.GetTaskId(), action, nil)
	return &insidepb.PauseTaskResponse{}, nil
}
