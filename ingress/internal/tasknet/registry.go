package tasknet

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/ruleset"
)

// Registry records which tasks are attached, and which networks are excluded on this node. It is safe for concurrent
// use.
type Registry struct {
	mu       sync.Mutex
	attached map[string]desired.Task // tasks attached by this process
	excluded map[string]error        // networks that are not programmed, with reasons
	detached map[string]bool         // detached tasks that the Want may still list
	busy     map[string]*taskLock
}

// taskLock serializes work on one task.
type taskLock struct {
	*semaphore.Weighted
	users int
}

// NewRegistry returns an empty registry.
func NewRegistry() *Registry {
	return &Registry{attached: make(map[string]desired.Task), detached: make(map[string]bool), busy: make(map[string]*taskLock)}
}

// Lock acquires the lock for one task.
func (r *Registry) Lock(ctx context.Context, id string) (unlock func(), err error) {
	r.mu.Lock()
	l := r.busy[id]
	if l == nil {
		l = &taskLock{Weighted: semaphore.NewWeighted(1)}
		r.busy[id] = l
	}
	l.users++
	r.mu.Unlock()
	leave := func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if l.users--; l.users == 0 {
			delete(r.busy, id)
		}
	}
	if err := l.Acquire(ctx, 1); err != nil {
		leave()
		return nil, fmt.Errorf("wait for the network of task %s: %w", id, err)
	}
	return func() { l.Release(1); leave() }, nil
}

// Add records the task as attached and returns its previous record. It returns
// ErrFailedPrecondition if one of the task's networks is excluded.
func (r *Registry) Add(t desired.Task) (before desired.Task, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range t.Attachments {
		if excludeErr := r.excluded[a.Network]; excludeErr != nil {
			return desired.Task{}, fmt.Errorf("attach task %s: %w: %w", t.ID, excludeErr, errdefs.ErrFailedPrecondition)
		}
	}
	before = r.attached[t.ID]
	r.attached[t.ID] = t
	delete(r.detached, t.ID)
	return before, nil
}

// Remove records the task as detached.
func (r *Registry) Remove(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.attached, id)
	r.detached[id] = true
}

// Observe updates the task's record with the results of Inspect: whether the task is attached, and its
// extra addresses. It returns the task as it was last attached, so that the caller can detect a change of
// addresses. ok is false if there is no such record.
func (r *Registry) Observe(t desired.Task, attached bool, extra []netip.Addr) (before desired.Task, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, ok = r.attached[t.ID]
	switch {
	case len(extra) > 0: // the task left a network while the daemon was down, or an update failed
		before, ok = t, true
		before.Attachments = append(slices.Clip(t.Attachments), desired.Attachment{Addrs: extra})
		r.attached[t.ID] = before
	case !ok && attached:
		r.attached[t.ID] = t // attached by the previous process
	}
	return before, ok
}

// All returns the attached tasks.
func (r *Registry) All() []desired.Task {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.attached))
}

// IsDetached reports whether the task was detached and not yet pruned.
func (r *Registry) IsDetached(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.detached[id]
}

// PruneDetached deletes the records of detached tasks that the Want no longer lists.
func (r *Registry) PruneDetached(w *desired.Want) {
	named := make(map[string]bool)
	for _, t := range w.Tasks {
		named[t.ID] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.detached {
		if !named[id] {
			delete(r.detached, id)
		}
	}
}

// ExcludedNetworks returns the networks that are not programmed, with the reasons. The map is never
// modified.
func (r *Registry) ExcludedNetworks() map[string]error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.excluded
}

// SetExcluded replaces the excluded networks.
func (r *Registry) SetExcluded(networks map[string]error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.excluded = networks
}

// IgnoreConfined keeps the nftables entries that block new tasks' external access from being deleted as stale, by
// hiding the entries from the observed state. Confine adds these entries before the Want (the desired state) lists the
// tasks. Without the entries, the tasks would have external access until the next Want.
func (r *Registry) IgnoreConfined(have *netstate.State, w *desired.Want) {
	named := make(map[string]bool)
	for _, t := range w.Tasks {
		named[t.ID] = true
	}
	networks := desired.NetworksByID(w.Networks)
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, t := range r.attached {
		if named[id] {
			continue
		}
		for _, table := range have.Tables {
			if s := table.Sets[ruleset.Confined]; s != nil {
				for _, a := range desired.ConfinedAddrs(t, networks) {
					delete(s.Elements, ruleset.Element{Key: string(a.Unmap().AsSlice())})
				}
			}
		}
	}
}
