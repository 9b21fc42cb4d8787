package worker

import (
	"context"
	"maps"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/task"
)

// tasks are the tasks on the node, each with its controller.
type tasks struct {
	// cfg is the controllers' shared configuration. HostPorts is set for each controller.
	cfg task.Config
	// onRemoved is called for each task that has been completely removed.
	onRemoved func(id string)

	mu    sync.Mutex
	byID  map[string]*task.Controller
	start func(*task.Controller) // runs a controller; nil before run
	// chosen holds the host ports of tasks about to start.
	chosen map[string][]*clusterpb.Port
	// mesh holds the ports that are published on every node.
	mesh map[port.Key]*dispatchpb.MeshPort
	// own lists the ports on which the node listens for the cluster.
	own []port.Key
}

// initialStatus returns a task's last observed status: this node's or the managers', whichever is
// more advanced.
func initialStatus(t *clusterpb.Task, own *clusterpb.TaskStatus) *clusterpb.TaskStatus {
	if own != nil && own.GetState() >= t.GetStatus().GetState() {
		return own
	}
	if t.GetStatus() == nil {
		return &clusterpb.TaskStatus{State: lifecycle.Assigned}
	}
	return t.GetStatus()
}

// effectiveAssignment returns the assignment to pass to the task's controller. An orphaned task must stop, regardless
// of its desired state.
func effectiveAssignment(a *dispatchpb.TaskAssignment) *dispatchpb.TaskAssignment {
	if t := a.GetTask(); t.GetStatus().GetState() == lifecycle.Orphaned && t.GetDesired() < lifecycle.Shutdown {
		a = proto.CloneOf(a)
		a.Task.Desired = lifecycle.Shutdown
	}
	return a
}

// add creates the controller of a task. status is the task's last status on this node, or nil if it
// has none. t.mu must be held, unless t is not shared yet.
func (t *tasks) add(a *dispatchpb.TaskAssignment, status *clusterpb.TaskStatus) *task.Controller {
	cfg := t.cfg
	cfg.HostPorts = t.hostPorts
	c := task.New(cfg, a, initialStatus(a.GetTask(), status))
	t.byID[a.GetTask().GetId()] = c
	return c
}

// run runs all current and future controllers in g.
func (t *tasks) run(ctx context.Context, g *errgroup.Group) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.start = func(c *task.Controller) {
		g.Go(func() error {
			c.Run(ctx)
			if ctx.Err() == nil {
				t.remove(c.Snapshot().Task.GetId())
			}
			return nil
		})
	}
	for _, c := range t.byID {
		t.start(c)
	}
}

func (t *tasks) remove(id string) {
	t.mu.Lock()
	delete(t.byID, id)
	delete(t.chosen, id)
	t.mu.Unlock()
	t.onRemoved(id)
}

// applyAssignments passes the managers' assignments to the controllers, and updates the ports that the controllers must
// not choose as host ports.
func (t *tasks) applyAssignments(assigned []*dispatchpb.TaskAssignment, gone []string, mesh map[port.Key]*dispatchpb.MeshPort, own []port.Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mesh, t.own = mesh, own
	for _, a := range assigned {
		a = effectiveAssignment(a)
		if c := t.byID[a.GetTask().GetId()]; c != nil {
			c.Order(a)
		} else {
			t.start(t.add(a, nil))
		}
	}
	for _, id := range gone {
		if c := t.byID[id]; c != nil {
			c.Discard()
		}
	}
}

// snapshots returns every task on the node as it is now.
func (t *tasks) snapshots() map[string]task.Snapshot {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[string]task.Snapshot, len(t.byID))
	for id, c := range t.byID {
		all[id] = c.Snapshot()
	}
	return all
}

// snapshot returns the current state of one task, or the zero value if the task is unknown.
func (t *tasks) snapshot(id string) (s task.Snapshot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.byID[id]; c != nil {
		s = c.Snapshot()
	}
	return s
}

// Controllers returns the controllers of the node's tasks, by task id.
func (w *Worker) Controllers() map[string]*task.Controller {
	w.tasks.mu.Lock()
	defer w.tasks.mu.Unlock()
	return maps.Clone(w.tasks.byID)
}

func (t *tasks) has(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id] != nil
}

// hostPorts chooses a task's host-mode ports. Only one task may choose at a time. The chosen ports appear in the task's
// status only after the next report. Until then, t.chosen keeps other tasks from choosing the same ports.
func (t *tasks) hostPorts(of *clusterpb.Task) ([]*clusterpb.Port, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	others := make(map[string]task.Snapshot, len(t.byID))
	for id, c := range t.byID {
		s := c.Snapshot()
		if ports := t.chosen[id]; len(ports) > 0 && len(s.Status.GetHostPorts()) == 0 {
			s.Status = proto.CloneOf(s.Status)
			s.Status.HostPorts = ports
		}
		others[id] = s
	}
	ports, err := chooseHostPorts(of, others, t.mesh, t.own)
	if err == nil {
		t.chosen[of.GetId()] = ports
	}
	return ports, err
}
