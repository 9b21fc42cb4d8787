// Package cache follows a manager's copy of the state and keeps every Kubernetes object encoded in memory. It serves
// lists and watches. See ../../DESIGN.md.
package cache

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/wait"
)

// Cache is safe for concurrent use.
type Cache struct {
	log *slog.Logger
	// burst is signaled when the history exceeds historyBytes.
	burst wait.Signal

	mu    sync.RWMutex
	state *view.State
	// index is the raft index of state. It is 0 before the first batch.
	index uint64
	// entries are keyed by resource and by Entry.Key.
	entries map[string]map[string]*Entry
	history *history
	// userChanges counts the batches that may have changed a user's permissions.
	userChanges uint64
	// changed is closed and replaced after each batch.
	changed chan struct{}
}

// New returns an empty cache. Follow fills it.
func New(log *slog.Logger) *Cache {
	return &Cache{log: log, burst: wait.NewSignal(), state: view.New(), history: &history{}, changed: make(chan struct{})}
}

// Snapshot is the state at one raft index. It is valid only during a call of Read or Await.
type Snapshot struct {
	*view.State
	Index   uint64
	entries map[string]map[string]*Entry
}

// Entry returns the object as users read it, or nil.
func (s Snapshot) Entry(key view.Key) *Entry { return s.entries[key.Resource][entryKey(key)] }

func entryKey(key view.Key) string { return key.Namespace + "/" + key.Name }

// Read calls read with the current state. read must not block or call the cache.
func (c *Cache) Read(read func(Snapshot)) {
	c.poll(func(s Snapshot) bool { read(s); return true })
}

// Await blocks until the done callback returns true or ctx is canceled. It calls done with the current state, and
// again after each batch of changes. The callback must not block or call the cache.
func (c *Cache) Await(ctx context.Context, done func(Snapshot) bool) error {
	for {
		changed, ok := c.poll(done)
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (c *Cache) poll(done func(Snapshot) bool) (changed <-chan struct{}, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.changed, done(Snapshot{State: c.state, Index: c.index, entries: c.entries})
}

// AwaitIndex waits until the cache contains every change up to a raft index.
func (c *Cache) AwaitIndex(ctx context.Context, index uint64) error {
	return c.Await(ctx, func(s Snapshot) bool { return s.Index >= max(index, 1) })
}

// Get returns the object as users read it, or nil.
func (c *Cache) Get(key view.Key) (e *Entry) {
	c.Read(func(s Snapshot) { e = s.Entry(key) })
	return e
}

// List returns the selected objects in key order, and the version of the list. If the version "at" is not 0, List
// returns the objects as they were at that version. It returns an Expired status if the history no longer reaches back
// that far.
func (c *Cache) List(q Query, at Version) ([]*Entry, Version, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if at == 0 {
		at = VersionAt(c.index)
	}
	if err := c.checkRange(at, at.Index()); err != nil {
		return nil, 0, err
	}
	earlier := c.history.replaced(q.resource, at.Index())
	var list []*Entry
	for key, e := range c.entries[q.resource] {
		if _, changed := earlier[key]; !changed && q.matches(e) {
			list = append(list, e)
		}
	}
	for _, e := range earlier {
		if q.matches(e) {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b *Entry) int { return strings.Compare(a.Key, b.Key) })
	return list, at, nil
}

// checkRange returns an error unless the cache has reached v and has every change whose index is greater than since.
func (c *Cache) checkRange(v Version, since uint64) error {
	switch {
	case v.Index() > c.index:
		return TooNew(v, VersionAt(c.index))
	case since < c.history.start:
		return expired(v, c.history.start)
	}
	return nil
}

func expired(v Version, oldest uint64) error {
	return apierrors.NewResourceExpired(fmt.Sprintf("too old resource version: %s (%s)", v, VersionAt(oldest)))
}

// TooNew returns the status for a version that the cluster has not reached, such as one from before a restore.
func TooNew(v, current Version) error {
	err := apierrors.NewTimeoutError(fmt.Sprintf("Too large resource version: %s, current: %s", v, current), 1)
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: metav1.CauseTypeResourceVersionTooLarge, Message: "Too large resource version"}}
	return err
}
