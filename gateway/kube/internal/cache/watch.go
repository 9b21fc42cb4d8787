package cache

import (
	"k8s.io/apimachinery/pkg/watch"
)

// Event is a change of an object that a query selects. The entry's version is the position after the event.
type Event struct {
	Type  watch.EventType
	Entry *Entry
}

// Watch is a position in the cache's history. It buffers nothing, and is not safe for concurrent use.
type Watch struct {
	cache   *Cache
	history *history
	query   Query
	// from is the version at which the watch began, and position is the index up to which it has read.
	from     Version
	position uint64
}

// Watch returns a watch for the changes after a version, which may come from any manager.
func (c *Cache) Watch(q Query, from Version) *Watch {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return &Watch{cache: c, history: c.history, query: q, from: from, position: from.complete()}
}

// Update is the result of Watch.Next.
type Update struct {
	Events []Event
	// Version is the position after the events, for a bookmark.
	Version Version
	// UserChanges is the counter that Cache.UserChanges returns.
	UserChanges uint64
	// Changed is closed when Next has more to return.
	Changed <-chan struct{}
}

// UserChanges returns a counter that increases whenever a user's permissions may have changed.
func (c *Cache) UserChanges() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.userChanges
}

// Next returns the events since the previous call, without waiting. The error is an Expired status if the history no
// longer contains them.
func (w *Watch) Next() (Update, error) {
	c := w.cache
	c.mu.RLock()
	defer c.mu.RUnlock()
	if w.history != c.history {
		return Update{}, expired(w.from, c.history.start)
	}
	if err := c.checkRange(max(w.from, VersionAt(w.position)), w.position); err != nil {
		return Update{}, err
	}
	update := Update{Version: VersionAt(c.index), UserChanges: c.userChanges, Changed: c.changed}
	for _, b := range c.history.after(w.position) {
		events, err := w.replay(b)
		if err != nil {
			return Update{}, err
		}
		update.Events = append(update.Events, events...)
	}
	if n := len(update.Events); n > 0 && update.Events[n-1].Entry.Version.complete() == 0 {
		update.Events[n-1].Entry.Version = update.Version
	}
	w.position = c.index
	return update, nil
}

// replay returns the events of a batch.
func (w *Watch) replay(b *batch) (events []Event, err error) {
	split := b.splits(w.from.complete()) || b.splits(w.from.Index())
	if split && b.lossy {
		return nil, expired(w.from, b.index)
	}
	for _, ch := range b.changes {
		if ch.resource != w.query.resource {
			continue
		}
		if split || b.index < w.from.Index() {
			// The client may now have a mix of two managers' states, so it cannot resume from this event.
			ch.version = unresumable(b.index)
		}
		if event, ok := w.event(ch, split); ok {
			events = append(events, event)
		}
	}
	return events, nil
}

// event returns the event for a change, if there is one. If split is set, the client may have received a state of the
// object from another manager, and this cache never had that state. The client then gets an event for every object that
// the batch touched.
func (w *Watch) event(c change, split bool) (Event, bool) {
	was, is := w.query.matches(c.before), w.query.matches(c.after)
	switch {
	case c.before == c.after && !split:
		return Event{}, false
	case is && was:
		return Event{watch.Modified, c.after.at(c.version)}, true
	case is:
		return Event{watch.Added, c.after.at(c.version)}, true
	case was:
		return Event{watch.Deleted, c.before.at(c.version)}, true
	}
	return Event{watch.Deleted, c.entry().at(c.version)}, split && w.query.covers(c.entry())
}
