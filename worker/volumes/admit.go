package volumes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/internal/writable"
)

const (
	// admitPeriod is the interval at which a waiting task or container checks again.
	admitPeriod = 200 * time.Millisecond
	// orderDelay is how long a container waits before it is rejected. The command that stops a task or changes a policy
	// returns before the node has received the change.
	orderDelay = 2 * time.Second
	// handoverTimeout is how long a container waits for a stopping task.
	handoverTimeout = 2 * time.Minute
	// leaderTimeout is how long a container waits for an election, or for the first session after a boot.
	leaderTimeout = 15 * time.Second
)

// AdmitTask waits until the node may start a task and no standalone container blocks it, and records the task as running.
// It passes each new reason for the wait to the callback.
func (r *Users) AdmitTask(ctx context.Context, t *clusterpb.Task, node template.Node, waiting func(reason string)) error {
	u := r.store.taskUser(t, node)
	r.store.anonymous.markUnprivileged(t, slices.Collect(maps.Keys(u.Volumes)))
	if !u.hasStorage() {
		return nil
	}
	for reported := ""; ; {
		reason, err := r.tryTask(u)
		if reason == "" {
			return err
		}
		if reason != reported {
			reported = reason
			waiting(reason)
		}
		if !wait.Sleep(ctx, admitPeriod) {
			return ctx.Err()
		}
	}
}

// tryTask records a task as running, or returns the reason why it must wait.
func (r *Users) tryTask(task *user) (reason string, err error) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	owner := r.store.anonymous.awaitedOwner(task)
	if reason := cmp.Or(r.checkWriter(task, r.hasLeader(), time.Now()).Reason, r.frozen(task), owner); reason != "" {
		return reason, nil
	}
	orders := r.store.orders
	containers := slices.DeleteFunc(r.sorted(), func(u *user) bool { return !u.isContainer() })
	for _, c := range containers {
		if storage := cmp.Or(excluded(c, task, orders), contested(c, task, orders)); storage != "" && c.running {
			return volume.ContainerWait(c.Name, storage), nil
		}
	}
	if reason := r.store.cancelReaders(task.written()...); reason != "" {
		return reason, nil
	}
	for _, c := range containers {
		if storage := contested(c, task, orders); storage != "" {
			c.Displaced = fmt.Sprintf("service %s has taken over %s", task.Service, storage)
			if err := r.put(c); err != nil {
				return "", err
			}
		}
	}
	return "", r.put(task)
}

// frozen returns the reason why a writer must wait for a capture, or "". The store must be locked.
func (r *Users) frozen(u *user) string {
	for _, name := range u.written() {
		if r.store.locked[captureKey{name, forFreeze}] {
			return "a snapshot of volume " + name + " is being taken"
		}
	}
	return ""
}

// refusal is the reason why a container cannot start now.
type refusal struct {
	reason string
	// timeout is how long the container waits for the reason to disappear.
	timeout time.Duration
	// temporary is true if a restart policy should try again later.
	temporary bool
}

// AdmitContainer records a container as running, after waiting for the stopping tasks that write to its storage. It
// returns FailedPrecondition if a task, a volume's policy or [writer.Check] excludes the container. automatic is true
// if the restart policy starts the container. The call then does not wait, and returns Unavailable if it should be
// repeated.
func (r *Users) AdmitContainer(ctx context.Context, c *clusterpb.Task, automatic bool) error {
	u := r.store.containerUser(c)
	if !u.hasStorage() {
		return nil
	}
	for start := time.Now(); ; {
		switch refused, err := r.tryContainer(u, automatic); {
		case refused.reason == "":
			return err
		case automatic && refused.temporary:
			return fmt.Errorf("%s: %w", refused.reason, errdefs.ErrUnavailable)
		case automatic || time.Since(start) >= refused.timeout:
			return fmt.Errorf("%s: %w", refused.reason, errdefs.ErrFailedPrecondition)
		}
		if !wait.Sleep(ctx, admitPeriod) {
			return context.Cause(ctx)
		}
	}
}

// tryContainer records a container as running, unless it returns a refusal with a reason.
func (r *Users) tryContainer(c *user, automatic bool) (refusal, error) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	switch old := r.byID[c.id]; {
	case old == nil && c.hasRun:
		c.Joined = r.usedByTasks(c)
	case old == nil:
		c.Joined = slices.Sorted(maps.Keys(r.writingTasks(c)))
	case automatic && old.Displaced != "":
		return refusal{reason: "not restarted, because " + old.Displaced}, nil
	default:
		c.Joined = old.Joined
	}
	if reason := r.frozen(c); reason != "" {
		return refusal{reason, handoverTimeout, true}, nil
	}
	leader := r.hasLeader()
	if refused := r.checkWriter(c, leader, time.Now()); refused.Reason != "" {
		timeout := leaderTimeout
		if leader {
			timeout = orderDelay
		}
		return refusal{refused.Reason, timeout, !refused.Final}, nil
	}
	if reason := forbidden(c, r.store.orders); reason != "" {
		return refusal{reason, orderDelay, true}, nil
	}
	for _, other := range r.sorted() {
		if refused := r.conflict(c, other); refused.reason != "" {
			return refused, nil
		}
	}
	if reason := r.store.cancelReaders(c.written()...); reason != "" {
		return refusal{reason, handoverTimeout, true}, nil
	}
	return refusal{}, r.put(c)
}

// conflict checks a container against another user. The store must be locked.
func (r *Users) conflict(c, other *user) refusal {
	if !other.running || other.id == c.id {
		return refusal{}
	}
	byPolicy := excluded(c, other, r.store.orders)
	storage := byPolicy
	if !other.isContainer() {
		storage = cmp.Or(byPolicy, contested(c, other, r.store.orders))
	}
	switch {
	case storage == "":
		return refusal{}
	case !other.isContainer() && r.stopping(other.id):
		return refusal{fmt.Sprintf("%s has not stopped yet and still uses %s", other, storage), handoverTimeout, true}
	case byPolicy != "":
		return refusal{fmt.Sprintf("%s uses %s", other, storage), orderDelay, true}
	}
	reason := fmt.Sprintf("%s writes to %s, and a second writer could corrupt the data: "+
		"stop service %s first, use a read-only mount, or create the container with the label %s=true", other, storage, other.Service, sharedLabel)
	// The policies may allow both writers, but they are unknown until the worker runs.
	return refusal{reason, orderDelay, !r.resumed}
}

// writingTasks returns, by the name of a container's writable volume, a task that also writes to the volume and is not
// stopping. The store must be locked.
func (r *Users) writingTasks(c *user) map[string]*user {
	tasks := make(map[string]*user)
	for _, t := range r.sorted() {
		for _, w := range c.Writes {
			same := func(other writable.Mount) bool { return w.Volume != "" && other.Volume != "" && w.Overlaps(other) }
			if !t.isContainer() && slices.ContainsFunc(t.Writes, same) && !r.stopping(t.id) {
				tasks[w.Volume] = t
			}
		}
	}
	return tasks
}
