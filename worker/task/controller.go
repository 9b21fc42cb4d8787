package task

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/writer"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor"
)

// Mesh is the part of the node's network that the task lifecycle depends on.
type Mesh interface {
	// Up waits until a task can be attached and its network policy is programmed in the node's
	// kernel. On error the policy is not in place, and the task must not be attached.
	Up(ctx context.Context, taskID string) error
	// Known waits for a limited time until a task in the ready state can resolve names. A pod with hostNetwork passes
	// kubename.HostClient instead of its ID.
	Known(ctx context.Context, taskID string)
	// Left waits until the mesh of every live node has applied the state at index. If a task's stop was requested at or
	// before that index, no node then sends new connections to the task.
	Left(ctx context.Context, index uint64) error
	// Silent checks the given TCP ports, and returns the ports on which the task is not listening yet.
	Silent(ctx context.Context, taskID string, ports []uint16) ([]uint16, error)
	// Connections counts the remaining connections to the addresses of a task on this node.
	Connections(ctx context.Context, addrs []netip.Addr) (int, error)
}

// Config is shared by all controllers of a node.
type Config struct {
	Executor executor.Executor
	Freezer  executor.Freezer
	Mesh     Mesh
	// Save stores a status on this node; Report sends it to the managers. Neither may block on a
	// manager. Both may retain the status.
	Save   func(taskID string, status *clusterpb.TaskStatus) error
	Report func(taskID string, status *clusterpb.TaskStatus)
	// Changed signals that the result of Snapshot may have changed.
	Changed func()
	// HostPorts chooses the node's ports for the task's ports in host mode.
	HostPorts func(t *clusterpb.Task) ([]*clusterpb.Port, error)
	// Targets returns the task's TCP ports that receive traffic from routes or the VIPs of balancers. It may be nil.
	Targets func(t *clusterpb.Task) []uint16
	// IsAlone reports whether no other task serves the published ports of a task. It may be nil.
	IsAlone func(t *clusterpb.Task) bool
	// Listeners returns all TCP ports on which a task accepts connections. It may be nil.
	Listeners func(ctx context.Context, taskID string) ([]uint16, error)
	// Admit blocks until the task may start its first container, or ctx is done. If the delay is noticeable, Admit
	// passes the reason to the "waiting" callback. If Admit is nil, every task is admitted.
	Admit func(ctx context.Context, t *clusterpb.Task, waiting func(reason string)) error
	// Fence is called before each start of a container, once the task's network namespace exists. It may block until
	// ctx is done, and an error fails the task. It may be nil.
	Fence func(ctx context.Context, t *clusterpb.Task) error
	// Links returns the value for [executor.Request.Links]. It may be nil.
	Links func(t *clusterpb.Task) []string
	// Routed reports whether the HTTP proxy may have connections to a task. It may be nil.
	Routed func(taskID string) bool
	// Nodes returns the number of nodes in the mesh. It may be nil.
	Nodes func() int
	// NodeIP returns the node's data path address, for templates. It may be nil.
	NodeIP func() string
	// Restarter restarts containers in place. If it is nil, none is restarted, and the next four fields are unused.
	Restarter executor.Restarter
	// RestartsEnabled reports whether the cluster can record restarts in place.
	RestartsEnabled func() bool
	// ReachesLeader reports whether a leader with a quorum responds, and this node has applied its assignments. It may
	// take several seconds.
	ReachesLeader func(ctx context.Context, taskID string) bool
	// SharesStorage reports whether a task writes to storage that other nodes may also have mounted.
	SharesStorage func(t *clusterpb.Task) bool
	// Copies returns the status of the node's copies of the volumes that a task writes to. It may be nil.
	Copies func(t *clusterpb.Task) []writer.Copy
	// HostStopping is closed once the host shuts down. It may be nil.
	HostStopping <-chan struct{}
	Log          *slog.Logger
}

// Controller drives the lifecycle of one task.
type Controller struct {
	cfg Config
	log *slog.Logger
	id  string
	// initial is the spec when this daemon first saw the task. Only its images can change.
	initial *clusterpb.TaskSpec

	// unwanted is closed once the task should stop. gone is closed once the managers no longer have the
	// task. ordered is signaled when the assignment changes.
	unwanted, gone       chan struct{}
	setUnwanted, setGone func()
	ordered              wait.Signal
	// overdue is closed once a requested grace period has passed.
	overdue    chan struct{}
	setOverdue func()
	// pauses carries pause and unpause requests. Only the watcher receives from it.
	pauses chan pauseRequest

	mu     sync.Mutex
	task   *clusterpb.Task
	status *clusterpb.TaskStatus
	// sources are where the task's images may be fetched from.
	sources []*dispatchpb.ImageSource
	// leaving is true once this node's mesh must send no new connections to the task.
	leaving      bool
	detached     bool // a reboot has removed the network namespace
	halted       bool
	released     bool
	lastProgress time.Time // last progress report, for rate limiting
	// reportedProgress has the messages of the current preparation.
	reportedProgress map[string]bool

	// The remaining fields are owned by Run.
	statusSaver *statusSaver
	prepared    bool // true if this daemon process has prepared the task
	cause       error
	// processes are the containers' processes in spec order, with the main container first.
	processes []*process
}

// New returns the controller of a task that was last observed in status.
func New(cfg Config, a *dispatchpb.TaskAssignment, status *clusterpb.TaskStatus) *Controller {
	t := a.GetTask()
	c := &Controller{
		cfg: cfg, id: t.GetId(), initial: t.GetSpec(), task: t, sources: a.GetSources(), status: withContainerState(t.GetSpec(), status),
		log:     cfg.Log.With("task", t.GetId(), "service", t.GetServiceName()),
		ordered: wait.NewSignal(), unwanted: make(chan struct{}), gone: make(chan struct{}),
		pauses: make(chan pauseRequest), overdue: make(chan struct{}),
	}
	c.statusSaver = newStatusSaver(func(s *clusterpb.TaskStatus) error { return cfg.Save(c.id, s) },
		func() *clusterpb.TaskStatus { return c.Snapshot().Status })
	c.setUnwanted = sync.OnceFunc(func() { close(c.unwanted) })
	c.setOverdue = sync.OnceFunc(func() { close(c.overdue) })
	c.setGone = sync.OnceFunc(func() { close(c.gone) })
	if t.GetDesired() >= lifecycle.Shutdown {
		c.setUnwanted()
	}
	return c
}

// Order updates the task's assignment, including its desired state.
func (c *Controller) Order(a *dispatchpb.TaskAssignment) {
	c.mu.Lock()
	c.limitStop(c.task, a.GetTask())
	c.task, c.sources = a.GetTask(), a.GetSources()
	c.mu.Unlock()
	if a.GetTask().GetDesired() >= lifecycle.Shutdown {
		c.setUnwanted()
	}
	c.ordered.Notify()
	c.cfg.Changed()
}

// Discard terminates a task that the managers no longer have. The task is stopped without draining,
// removed with all its resources, and not reported.
func (c *Controller) Discard() {
	c.setUnwanted()
	c.setGone()
	c.cfg.Changed()
}

// Snapshot is the current state of a task, for use by other components.
type Snapshot struct {
	Task   *clusterpb.Task
	Status *clusterpb.TaskStatus
	// Serving is true if this node's mesh may send the task new connections.
	Serving bool
	// Attached is true if the task has a network namespace.
	Attached bool
	// Stopping is true if the task is shutting down, on request or on its own, and is not released yet. Its status may
	// be final while a process remains; only a released task is certain to have no process.
	Stopping bool
	// Halted is true once the containers have stopped for a host shutdown that the task survives.
	Halted bool
	// Released is true once the task has no processes or mounts left.
	Released bool
}

// Snapshot returns the task as it is now.
func (c *Controller) Snapshot() Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.status.GetState()
	return Snapshot{
		Task: c.task, Status: c.status,
		Serving: state == lifecycle.Running && c.task.GetDesired() <= lifecycle.Running && !c.leaving && !c.discarded() &&
			!c.status.GetUnready() && c.status.GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY,
		Attached: state >= lifecycle.Ready && !c.released && !c.detached && len(c.task.GetAttachments()) > 0,
		Stopping: !c.released && (c.stopping() || c.leaving || lifecycle.Ended(state) || recordedCause(c.task.GetSpec(), c.status) != nil),
		Halted:   c.halted,
		Released: c.released,
	}
}

// stopping reports whether the task should stop.
func (c *Controller) stopping() bool {
	select {
	case <-c.unwanted:
		return true
	default:
		return false
	}
}

func (c *Controller) discarded() bool {
	select {
	case <-c.gone:
		return true
	default:
		return false
	}
}

// Run drives the task until ctx is done, or until the task has been discarded and fully removed.
// Canceling ctx leaves the task's process running.
func (c *Controller) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	now := c.Snapshot()
	c.processes, c.cause = newProcesses(c.cfg.Executor, now.Task), recordedCause(now.Task.GetSpec(), now.Status)
	defer func() {
		cancel()
		for _, p := range c.processes {
			p.join()
		}
	}()

	for ctx.Err() == nil {
		t, observed := c.order()
		act, next := step(t.GetDesired(), observed, c.cause)
		switch act {
		case note:
			c.report(next, nil)
		case prepare:
			c.advance(ctx, next, nil, c.prepareWithRetry(ctx))
		case start:
			edit, err := c.startFirstContainer(ctx, t)
			c.advance(ctx, next, edit, err)
		case watch:
			if c.mustHalt() {
				c.halt(ctx, t)
			} else {
				c.watch(ctx, t)
			}
		case stop, evict:
			c.stop(ctx, t, act, next)
		case clean:
			c.finish(ctx, t, next)
			if lifecycle.Ended(c.observed()) && c.await(ctx, c.gone) {
				c.free(ctx, "remove", c.cfg.Executor.Remove)
				return
			}
		case rest:
			c.await(ctx, c.ordered, c.unwanted)
		}
	}
}

// order returns the task and its observed state. If the task was discarded, the desired state of the returned task is
// at least Remove.
func (c *Controller) order() (*clusterpb.Task, clusterpb.TaskState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.task
	if c.discarded() && t.GetDesired() < lifecycle.Remove {
		t = proto.CloneOf(t)
		t.Desired = lifecycle.Remove
	}
	return t, c.status.GetState()
}

func (c *Controller) observed() clusterpb.TaskState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status.GetState()
}

// await waits for one of the channels. It returns false if ctx is done first.
func (c *Controller) await(ctx context.Context, chans ...<-chan struct{}) bool {
	second := (<-chan struct{})(nil)
	if len(chans) > 1 {
		second = chans[1]
	}
	select {
	case <-ctx.Done():
		return false
	case <-chans[0]:
	case <-second:
	}
	return true
}

// advance reports the next state if err is nil. Otherwise it records err as the cause of the task's end.
func (c *Controller) advance(ctx context.Context, next clusterpb.TaskState, edit func(*clusterpb.TaskStatus), err error) {
	switch {
	case ctx.Err() != nil:
	case err == nil:
		c.report(next, edit)
	default:
		// If a stop was requested in the meantime, step handles the stop and ignores the error that the
		// cancellation caused.
		c.cause = err
	}
}

// amend changes status details that managers do not need immediately. They are sent with the next
// report.
func (c *Controller) amend(edit func(*clusterpb.TaskStatus)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status = proto.CloneOf(c.status)
	edit(c.status)
	text.CleanMessage(c.status)
}

// report advances the observed state and applies edit to the status. It does nothing if the state would go
// backward. That can happen when several tasks share an image transfer, which may report progress after one
// of the tasks has finished.
func (c *Controller) report(state clusterpb.TaskState, edit func(*clusterpb.TaskStatus)) {
	c.mu.Lock()
	if !lifecycle.Advances(c.status.GetState(), state) {
		c.mu.Unlock()
		return
	}
	next := proto.CloneOf(c.status)
	if next == nil {
		next = &clusterpb.TaskStatus{}
	}
	if next.GetState() != state {
		next.Message = ""
		clearError(next)
	}
	next.State, next.At, next.AppliedAt = state, timestamppb.Now(), nil
	if edit != nil {
		edit(next)
	}
	text.CleanMessage(next) // check output and error text are untrusted
	c.status = next
	c.mu.Unlock()

	c.log.Debug("task state changed", "to", lifecycle.Name(state), "err", next.GetErr())
	if !c.discarded() {
		c.save()
		c.cfg.Report(c.id, next)
	}
	c.cfg.Changed()
}

// save stores the status on this node.
func (c *Controller) save() {
	if err := c.statusSaver.saveNewest(); err != nil {
		c.log.Warn("cannot persist task status: a restarted daemon may load an older status", "err", err)
	}
}

func (c *Controller) setDetached(detached bool) {
	c.mu.Lock()
	changed := c.detached != detached
	c.detached = detached
	c.mu.Unlock()
	if changed {
		c.cfg.Changed()
	}
}
