package inside

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/archive"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/id"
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
	Get(containerID string) (*standalonepb.Container, error)
	// Kill, Pause and Unpause check the container's state and emit their own events.
	Kill(ctx context.Context, containerID string, sig syscall.Signal) error
	Pause(ctx context.Context, containerID string) error
	Unpause(ctx context.Context, containerID string) error
	// Emit publishes an event. It does not block.
	Emit(c *standalonepb.Container, action string, attributes map[string]string)
	// Attach connects to the container's current process or, if it has none, to its next process.
	Attach(ctx context.Context, start *insidepb.Start) (executor.Process, error)
	// WithRoot calls f with the container's files and mounts, in any state of the container.
	WithRoot(ctx context.Context, containerID string, f func(archive.Root) error) error
}

// maxCommand limits the length of a command line in an event, in bytes.
const maxCommand = 1 << 10

// standaloneKind implements kind for the node's standalone containers.
type standaloneKind struct {
	engine  Standalone
	runtime executor.Inside
}

// sweep has nothing to remove, because only tasks have debug containers.
func (standaloneKind) sweep(context.Context) {}

// find finds a container in any state.
func (k standaloneKind) find(containerID string) (container, standalonepb.State, error) {
	record, err := k.engine.Get(containerID)
	t := &clusterpb.Task{Id: containerID, Spec: record.GetSpec().GetTask()}
	c := container{
		id: containerID, name: record.GetName(), task: t, spec: pod.Main(t.GetSpec()),
		// Compose and testcontainers unpack an archive at "/" and use the file's full path as the entry's name. That
		// path may start with a symlink such as /bin.
		followLinks: true,
		emit: func(_ context.Context, action string, attributes map[string]string) {
			k.engine.Emit(record, action, attributes)
		},
	}
	for _, e := range record.GetNetwork().GetEndpoints() {
		for _, prefix := range e.GetAddresses() {
			ip, _, _ := strings.Cut(prefix, "/")
			c.addresses = append(c.addresses, ip)
		}
	}
	if record.GetState() == standalonepb.State_STATE_PAUSED {
		c.errPaused = errPaused("container", c.name)
	}
	return c, record.GetState(), err
}

func (k standaloneKind) running(containerID string) (container, error) {
	c, state, err := k.find(containerID)
	if err == nil && state != standalonepb.State_STATE_RUNNING && state != standalonepb.State_STATE_PAUSED {
		err = fmt.Errorf("container %s is not running: %w", c, errdefs.ErrFailedPrecondition)
	}
	return c, err
}

func (k standaloneKind) admit(start *insidepb.Start) (c container, sessionID string, err error) {
	if start.GetAttach() != nil {
		c, _, err = k.find(start.GetContainerId())
	} else {
		c, err = k.running(start.GetContainerId())
	}
	switch execID := start.GetExec().GetId(); {
	case execID != "" && !id.IsStandalone(execID):
		err = errtext.Invalidf("exec id %s: must be 64 hexadecimal digits", text.Quote(execID))
	case err != nil:
	case start.GetDebug() != nil:
		err = fmt.Errorf("%s is a standalone container: instead of debug, run a container with --pid container:%[1]s --network container:%[1]s: %w", c, errdefs.ErrFailedPrecondition)
	case start.GetAttach() != nil && start.GetStdin() && !c.spec.GetStdin():
		err = fmt.Errorf("%s has no stdin: it was not created with --interactive: %w", c, errdefs.ErrFailedPrecondition)
	default:
		err = c.errPaused
	}
	return c, id.NewStandalone(), err // later calls are routed to this server by the format of the session's ID
}

func (standaloneKind) sessionLimits() (perTask, perNode int) { return maxStandalone, maxStandalone }

func (k standaloneKind) attach(ctx context.Context, s *session) (executor.Process, error) {
	return k.engine.Attach(ctx, s.start)
}

// execActions includes the arguments, because only admins can see the events of a standalone container.
func (standaloneKind) execActions(args []string) []string {
	line := ": " + text.Clean(strings.Join(args, " "), maxCommand)
	return []string{eventExecCreate + line, event.ExecStart + line}
}

func (k standaloneKind) withRoot(ctx context.Context, containerID string, f func(container, archive.Root) error) error {
	c, _, err := k.find(containerID)
	if err != nil {
		return err
	}
	return k.engine.WithRoot(ctx, containerID, func(root archive.Root) error { return f(c, root) })
}

func (k standaloneKind) kill(ctx context.Context, containerID string, sig syscall.Signal) error {
	return k.engine.Kill(ctx, containerID, sig)
}

func (k standaloneKind) resize(ctx context.Context, c container, size *insidepb.Size) error {
	c.record(ctx, eventResize, "height", fmt.Sprint(size.GetRows()), "width", fmt.Sprint(size.GetColumns()))
	return k.runtime.Resize(ctx, c.id, size)
}

// setPaused freezes or thaws a container, unless it is in that state already.
func (k standaloneKind) setPaused(ctx context.Context, containerID string, paused bool) error {
	switch c, err := k.running(containerID); {
	case err != nil || paused == (c.errPaused != nil):
		return err
	case paused:
		return k.engine.Pause(ctx, containerID)
	default:
		return k.engine.Unpause(ctx, containerID)
	}
}
