package volumes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/volume/writer"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/template"
)

// userFile is the record of a user. It is in the directory of the user's first mount, where every release deletes it
// together with the mounts.
const userFile = "user.json"

// Users is the node's record of the tasks and standalone containers that use its volumes and bind mounts. It decides
// whether one may start next to the others. A container is passed as a task that has the container's ID, with the
// container's name as its service name. [Store.Release] deletes a user.
type Users struct {
	// Evict stops a container whose volume is drained or has failed over. It must not block, and may be replaced before
	// the first call.
	Evict func(containerID string)

	store *Store // its mutex guards the fields below
	byID  map[string]*user
	// stopping reports whether a task is stopping. Until the worker runs, as on a locked node, no task is.
	stopping func(taskID string) bool
	// resumed is true once the worker runs.
	resumed bool
	// hasLeader is the function of SetLeaderCheck.
	hasLeader func() bool
	// copies may be read without the lock. unsaved is true if copiesFile differs from it.
	copies  atomic.Pointer[map[string]writer.Copy]
	unsaved bool
}

// loadUsers reads the stored records. It skips a damaged record, which is rebuilt when its user is resumed.
func loadUsers(s *Store) *Users {
	r := &Users{Evict: func(string) {}, store: s, byID: make(map[string]*user), stopping: func(string) bool { return false }}
	r.hasLeader = func() bool { return s.orders == nil } // outside a cluster, the node needs none
	r.copies.Store(new(map[string]writer.Copy))
	ids, _ := s.Tasks()
	for _, userID := range ids {
		u := &user{id: userID, running: !id.IsStandalone(userID)}
		if raw, err := os.ReadFile(filepath.Join(s.mountDir(userID, 0), userFile)); err == nil && json.Unmarshal(raw, u) == nil {
			r.byID[userID] = u
		}
	}
	return r
}

// put records a user durably. The store must be locked.
func (r *Users) put(u *user) error {
	raw, err := json.Marshal(u)
	if err != nil {
		return err
	}
	if err := writeRecord(r.store.mountDir(u.id, 0), raw); err != nil {
		return fmt.Errorf("record the storage of %s: %w", u, err)
	}
	r.byID[u.id] = u
	r.regroup(u)
	return nil
}

// regroup triggers a report if the start or the end of a user can change the group of a standalone container. Each
// report is a raft write.
func (r *Users) regroup(u *user) {
	written := u.written()
	for _, c := range r.byID {
		if c.isContainer() && len(c.Volumes) > 1 && slices.ContainsFunc(written, func(name string) bool { return c.Volumes[name] }) {
			r.store.changed.Notify()
		}
	}
}

// writeRecord skips an unchanged record, so that a container can restart on a full disk.
func writeRecord(dir string, raw []byte) error {
	if old, err := os.ReadFile(filepath.Join(dir, userFile)); err == nil && slices.Equal(old, raw) {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(filepath.Join(dir, userFile), raw); err != nil {
		return err
	}
	parent := filepath.Dir(dir)
	return errors.Join(syncPath(parent), syncPath(filepath.Dir(parent)))
}

// adopt records a user that is already running. The store must be locked.
func (r *Users) adopt(u *user) {
	if u.hasStorage() {
		r.store.cancelReaders(u.written()...)
		r.byID[u.id] = u
		_ = r.put(u) // the user runs regardless, and the next daemon adopts it again
	}
}

// ResumeTasks records the tasks that an earlier daemon started. stopping reports whether a task is stopping; it is
// called with the store locked.
func (r *Users) ResumeTasks(started []*clusterpb.Task, node template.Node, stopping func(taskID string) bool) {
	for _, t := range started {
		r.store.anonymous.resume(t)
		if !r.has(t.GetId()) {
			u := r.store.taskUser(t, node)
			r.store.mu.Lock()
			r.adopt(u)
			r.store.mu.Unlock()
		}
	}
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	r.stopping, r.resumed = stopping, true
}

func (r *Users) has(userID string) bool {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	return r.byID[userID] != nil
}

// ResumeContainer records a container that an earlier daemon started, or that was renamed while it runs.
func (r *Users) ResumeContainer(c *clusterpb.Task) {
	u := r.store.containerUser(c)
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	if old := r.byID[u.id]; old != nil {
		u.Joined = old.Joined
	} else {
		u.Joined = r.usedByTasks(u)
	}
	r.adopt(u)
	if len(r.store.orders) > 0 { // before the first orders, Evict may not be set yet
		r.evictFenced()
	}
}

// usedByTasks returns the volumes of a container that a task has ever mounted. A container that an earlier release
// started joins them, so that an upgrade does not block a service that has shared its volume.
func (r *Users) usedByTasks(c *user) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Volumes)), func(name string) bool { return r.store.named(name).isStandalone() })
}

// ContainerExited records that a container has no process and is not about to restart.
func (r *Users) ContainerExited(containerID string) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	if u := r.byID[containerID]; u != nil {
		u.running = false
		r.regroup(u)
	}
}

func (r *Users) remove(userID string) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	if u := r.byID[userID]; u != nil {
		r.regroup(u)
	}
	delete(r.byID, userID)
}

// sorted returns all users, ordered by name. The store must be locked.
func (r *Users) sorted() []*user {
	return slices.SortedFunc(maps.Values(r.byID), func(a, b *user) int { return cmp.Compare(a.Name, b.Name) })
}

// writers returns the names of the running containers that own a volume. The store must be locked.
func (r *Users) writers(name string) (names []string) {
	for _, u := range r.byID {
		if u.isContainer() && u.running && u.Volumes[name] && !u.Shared && !slices.Contains(u.Joined, name) && !allowsWriters(r.store.orders[name]) {
			names = append(names, u.Name)
		}
	}
	slices.Sort(names)
	return names
}

// writerIDs returns the IDs of the tasks and containers that can write to one of the volumes, running or not.
func (r *Users) writerIDs(names []string) (ids []string) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	for _, u := range r.sorted() {
		if slices.ContainsFunc(names, func(name string) bool { return u.Volumes[name] }) {
			ids = append(ids, u.id)
		}
	}
	return ids
}

// runningContainers returns the names of the running containers that mount a volume. The store must be locked.
func (r *Users) runningContainers(name string) (names []string) {
	for _, u := range r.sorted() {
		if _, uses := u.Volumes[name]; uses && u.running && u.isContainer() {
			names = append(names, u.Name)
		}
	}
	return names
}

// containersOf is like runningContainers, but locks the store.
func (r *Users) containersOf(name string) []string {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	return r.runningContainers(name)
}

// evict stops the containers that use a volume. The store must be locked.
func (r *Users) evict(name string) {
	for _, u := range r.byID {
		if _, uses := u.Volumes[name]; uses && u.running && u.isContainer() {
			r.Evict(u.id)
		}
	}
}
