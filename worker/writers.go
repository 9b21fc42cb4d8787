package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/volume/scratch"
	"github.com/muster/muster/internal/volume/writer"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/internal/writable"
	"github.com/muster/muster/worker/task"
	"github.com/muster/muster/worker/volumes"
)

const (
	// waitReportDelay is how long a task waits before it reports why it is waiting. Short waits are normal:
	// every stop-first update waits briefly for the release of the old task.
	waitReportDelay = time.Second
	// strayPoll is the interval for listing the runtime's containers while unknown ones are running.
	strayPoll = time.Second
)

// writerGate delays the start of a task while a standalone container, or a stopping or superseded task of the node,
// can still write to the same storage. See "One writer" in DESIGN.md.
type writerGate struct {
	executor executor.Executor
	tasks    func() map[string]task.Snapshot
	locate   writable.Locator
	users    *volumes.Users // nil if the node has no volume store
	node     template.Node

	mu sync.Mutex
	// changed is closed when the state of a task changes. It is nil while no task waits.
	changed chan struct{}
	// writables caches the storage of tasks by ID, because a symlink may change after a task has mounted the
	// symlink's target.
	writables map[string][]writable.Mount
	// strays describes why tasks must wait for containers that belong to no known task. It is "" once no such
	// container is running.
	strays string
}

func newWriterGate(cfg Config, tasks func() map[string]task.Snapshot) *writerGate {
	return &writerGate{
		executor: cfg.Executor, tasks: tasks, locate: cfg.LocateVolume, users: cfg.VolumeUsers,
		writables: make(map[string][]writable.Mount), strays: "waiting for the runtime to list the node's containers",
	}
}

// resume prepares the gate before the tasks run, and records the tasks that an earlier daemon started.
func (g *writerGate) resume(node template.Node, hasLeader func() bool) {
	g.node = node
	if g.users == nil {
		return
	}
	g.users.SetLeaderCheck(hasLeader)
	var started []*clusterpb.Task
	for _, s := range g.tasks() {
		if state := s.Status.GetState(); state >= lifecycle.Starting && !lifecycle.Ended(state) {
			started = append(started, s.Task)
		}
	}
	g.users.ResumeTasks(started, node, func(id string) bool {
		s, known := g.tasks()[id]
		return !known || s.Stopping || s.Released
	})
}

// admit implements task.Config.Admit.
func (g *writerGate) admit(ctx context.Context, t *clusterpb.Task, waiting func(reason string)) error {
	if err := g.awaitTasks(ctx, t, waiting); err != nil || g.users == nil {
		return err
	}
	return g.users.AdmitTask(ctx, t, g.node, waiting)
}

// awaitTasks waits until no other task blocks t.
func (g *writerGate) awaitTasks(ctx context.Context, t *clusterpb.Task, waiting func(reason string)) error {
	own := g.resolve(t)
	if len(own) == 0 {
		return nil
	}
	// Tasks that are assigned later do not count, so a steady stream of new tasks cannot make t wait forever.
	earlier := slices.Sorted(maps.Keys(g.tasks()))
	quiet, reported := time.After(waitReportDelay), ""
	for {
		changed, reason := g.subscribe()
		if reason == "" {
			reason = g.conflict(t, own, earlier)
		}
		if reason == "" {
			return ctx.Err()
		}
		if quiet == nil && reason != reported {
			reported = reason
			waiting(reason)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-quiet:
			quiet = nil
		case <-changed:
		}
	}
}

// conflict returns the reason why t must wait for one of the earlier tasks, or "". The parameter "own" is the storage
// that t writes to.
func (g *writerGate) conflict(t *clusterpb.Task, own []writable.Mount, earlier []string) string {
	tasks := g.tasks()
	delete(tasks, t.GetId())
	for _, id := range earlier {
		other, ok := tasks[id]
		superseded := t.GetHold() && t.GetPredecessor() == id
		if !ok || other.Released || !other.Stopping && !superseded {
			continue
		}
		sibling := other.Task.GetServiceId() == t.GetServiceId()
		for _, w := range own {
			if g.writesTo(other.Task, w) && (superseded || !sibling || !g.sharedByReplicas(t, w, tasks)) {
				return fmt.Sprintf("waiting for task %s to stop: it can still write to %s", taskLabel(other.Task, t), w.Name)
			}
		}
	}
	return ""
}

// sharedByReplicas reports whether another task of t's service writes to w and keeps running. The service then has
// several writers by design, so t does not have to wait for the service's old tasks.
func (g *writerGate) sharedByReplicas(t *clusterpb.Task, w writable.Mount, others map[string]task.Snapshot) bool {
	for _, s := range others {
		running := s.Status.GetState() >= lifecycle.Starting && !s.Stopping && !s.Released
		if running && s.Task.GetServiceId() == t.GetServiceId() && g.writesTo(s.Task, w) {
			return true
		}
	}
	return false
}

// taskLabel returns the name under which the other task appears in t's status. Readers of that status may
// have no access to other services, so a task of another service is named only by its ID.
func taskLabel(other, t *clusterpb.Task) string {
	if other.GetServiceName() == t.GetServiceName() {
		return pod.Name(other)
	}
	return other.GetId()
}

func (g *writerGate) writesTo(t *clusterpb.Task, w writable.Mount) bool {
	g.mu.Lock()
	list, ok := g.writables[t.GetId()]
	g.mu.Unlock()
	if !ok { // the task was started by an earlier daemon, or never started
		list = g.resolve(t)
	}
	return slices.ContainsFunc(list, w.Overlaps)
}

// sharesStorage implements task.Config.SharesStorage.
func (g *writerGate) sharesStorage(t *clusterpb.Task) bool {
	return writable.IsSharedWithReplacement(t, writable.Of(writable.Containers(t, g.node), g.locate))
}

// copies implements task.Config.Copies.
func (g *writerGate) copies(t *clusterpb.Task) (list []writer.Copy) {
	if g.users == nil || len(g.users.Copies()) == 0 {
		return nil
	}
	for _, w := range writable.Of(writable.Containers(t, g.node), g.locate) {
		list = append(list, g.users.Copies()[w.Volume])
	}
	return list
}

// resolve finds and caches the storage of a task.
func (g *writerGate) resolve(t *clusterpb.Task) []writable.Mount {
	list := writable.Of(writable.Containers(t, g.node), g.locate)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writables[t.GetId()] = list
	return list
}

// evict drops the cache entry of a deleted task.
func (g *writerGate) evict(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.writables, id)
}

// subscribe returns a channel that is closed by the next notify, and the current g.strays.
func (g *writerGate) subscribe() (changed <-chan struct{}, strays string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	return g.changed, g.strays
}

// notify makes the waiting tasks check again.
func (g *writerGate) notify() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

// watchStrays keeps the gate closed until every running container belongs to a known task, because the mounts of any
// other container are unknown. Only an earlier daemon can leave such containers behind, and the sweeper removes them.
func (g *writerGate) watchStrays(ctx context.Context) error {
	for {
		reason := g.findStray(ctx)
		g.mu.Lock()
		g.strays = reason
		g.mu.Unlock()
		g.notify()
		if reason == "" {
			return nil
		}
		if !wait.Sleep(ctx, strayPoll) {
			return nil
		}
	}
}

func (g *writerGate) findStray(ctx context.Context) (reason string) {
	found, err := listRunning(ctx, g.executor)
	if err != nil {
		return "waiting for the runtime to list the node's containers: " + err.Error()
	}
	tasks := g.tasks()
	for _, f := range found {
		if _, known := tasks[pod.TaskID(f.TaskID)]; f.Running && !known && !scratch.IsTask(f.TaskID) {
			return fmt.Sprintf("waiting for leftover container %s to stop: it may write to the same storage", f.TaskID)
		}
	}
	return ""
}
