package cache

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/gateway/kube/internal/view"
	"github.com/muster/muster/internal/wait"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Follow keeps the cache current until ctx is done. While the stream is broken, the cache retains its last state.
func (c *Cache) Follow(ctx context.Context, store kubepb.KubeServiceClient) {
	go c.trimAfterBursts(ctx)
	delays := wait.Jittered(50*time.Millisecond, time.Second)
	for {
		f := &follower{cache: c}
		err := f.receive(ctx, store)
		if f.state != nil && ctx.Err() == nil {
			c.log.Warn("lost the stream of changes; reconnecting", "error", err)
			delays.Reset()
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return
		}
	}
}

// trimAfterBursts shrinks the history to its usual limit after each burst of changes, even if no batch follows.
func (c *Cache) trimAfterBursts(ctx context.Context) {
	for {
		select {
		case <-c.burst:
		case <-ctx.Done():
		}
		if !wait.Sleep(ctx, burstAge) {
			return
		}
		c.mu.Lock()
		c.history.trim(time.Now())
		c.mu.Unlock()
	}
}

// follower applies the batches of one stream.
type follower struct {
	cache *Cache
	// state is nil before the first batch, which contains all objects.
	state *view.State
	// tasks are the IDs of the known tasks.
	tasks map[string]struct{}
}

func (f *follower) receive(ctx context.Context, store kubepb.KubeServiceClient) error {
	stream, err := store.FollowDocuments(ctx, &kubepb.FollowDocumentsRequest{})
	if err != nil {
		return err
	}
	var parts []*kubepb.FollowDocumentsResponse
	for {
		part, err := stream.Recv()
		if err != nil {
			return err
		}
		if parts = append(parts, part); part.GetIndex() != 0 {
			f.apply(parts)
			parts = nil
		}
	}
}

// apply applies the parts of one batch. The first batch of a stream is compared with the whole cache, so that watches
// continue across a reconnection.
func (f *follower) apply(parts []*kubepb.FollowDocumentsResponse) {
	c := f.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	first := f.state == nil
	if first {
		f.state, f.tasks = view.New(), make(map[string]struct{})
	}
	b := &batch{previous: c.index, index: parts[len(parts)-1].GetIndex(), lossy: first, added: time.Now()}
	var changes []view.Change
	for _, part := range parts {
		b.lossy = f.hasTransient(part) || b.lossy
		if first || part.GetUsersChanged() {
			c.userChanges++
		}
	}
	for _, part := range parts {
		var err error
		if changes, err = f.state.Apply(part); err != nil {
			c.log.Error("cannot show an object", "error", err)
		}
	}
	c.state = f.state
	// A lower index means that the cluster was restored, which invalidates all versions.
	restart := c.index == 0 || b.index < c.index
	if restart {
		c.entries, c.history, b.previous = make(map[string]map[string]*Entry), &history{start: b.index}, b.index
	}
	if first {
		changes = append(changes, c.missingFrom(changes)...)
	}
	c.update(b, changes)
	if !restart {
		c.history.add(b)
	}
	if c.history.bytes > historyBytes {
		c.burst.Notify()
	}
	c.index = b.index
	close(c.changed)
	c.changed = make(chan struct{})
}

// hasTransient reports whether the part removes a document or a task that no earlier batch contained, or adds a task
// that is already stopping or has ended. Such an object may have appeared and vanished within this batch, and another
// manager may have shown it to a client.
func (f *follower) hasTransient(part *kubepb.FollowDocumentsResponse) (found bool) {
	for _, t := range part.GetTasks() {
		_, known := f.tasks[t.GetId()]
		found = found || !known && !lifecycle.Wanted(t)
		f.tasks[t.GetId()] = struct{}{}
	}
	for _, id := range part.GetGoneTasks() {
		_, known := f.tasks[id]
		found = found || !known
		delete(f.tasks, id)
	}
	return found || slices.ContainsFunc(part.GetGoneDocuments(), func(id string) bool {
		stack, rest, _ := strings.Cut(id, "/")
		resource, name, _ := strings.Cut(rest, "/")
		entries := f.cache.entries[resource]
		return entries[stack+"/"+name] == nil && entries["/"+name] == nil
	})
}

// missingFrom returns a removal for each entry whose object is missing from the given list.
func (c *Cache) missingFrom(all []view.Change) (removals []view.Change) {
	present := make(map[view.Key]bool, len(all))
	for _, ch := range all {
		present[ch.Key] = true
	}
	for resource, entries := range c.entries {
		for _, e := range entries {
			key := view.Key{Resource: resource}
			if key.Namespace, key.Name = e.Name(); !present[key] {
				removals = append(removals, view.Change{Key: key})
			}
		}
	}
	return removals
}

// update stores the changed objects and records the changes in b.
func (c *Cache) update(b *batch, changes []view.Change) {
	partial := versionBetween(b.previous, b.index)
	last := make(map[string]int)
	for _, ch := range changes {
		before := c.entries[ch.Key.Resource][entryKey(ch.Key)]
		after := c.encode(ch, before, partial)
		switch {
		case before == nil && after == nil:
			continue
		case after == nil:
			delete(c.entries[ch.Key.Resource], before.Key)
		case c.entries[ch.Key.Resource] == nil:
			c.entries[ch.Key.Resource] = map[string]*Entry{after.Key: after}
		default:
			c.entries[ch.Key.Resource][after.Key] = after
		}
		if before != after {
			last[ch.Key.Resource] = len(b.changes)
		}
		b.changes = append(b.changes, change{resource: ch.Key.Resource, before: before, after: after, version: partial})
	}
	// Give the last event of each resource the version of the complete batch. A watch covers only one resource, so that
	// event is the last one that the watch receives from this batch.
	for _, i := range last {
		ch := &b.changes[i]
		if ch.version = VersionAt(b.index); ch.after != nil {
			ch.after.Version = ch.version
		}
	}
}

// encode returns the entry for a change. If neither the object nor its document has changed, encode returns the
// existing entry, which is the argument "before".
func (c *Cache) encode(ch view.Change, before *Entry, version Version) *Entry {
	if ch.Object == nil {
		return nil
	}
	after, err := NewEntry(ch.Object, version)
	if err != nil {
		c.log.Error("cannot show an object", "error", err)
		return before
	}
	stored, written := c.state.Stored(ch.Key)
	after.IsProvided = stored == nil && view.IsProvided(ch.Key)
	hasSameDocument := before != nil && written <= before.Version.Index() && before.IsProvided == after.IsProvided
	if hasSameDocument && bytes.Equal(before.body, after.body) {
		return before
	}
	return after
}
