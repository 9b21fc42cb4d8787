package cache

import (
	"slices"
	"sort"
	"time"
)

const (
	// historyBytes limits the replaced objects that are retained for watches and paged lists.
	historyBytes = 4 << 20
	// burstBytes replaces historyBytes as the limit for changes younger than burstAge, so that a burst of changes does
	// not end every watch.
	burstBytes = 32 << 20
	burstAge   = 3 * time.Second
	// changeBytes approximates the memory of a change, without the JSON of the replaced object.
	changeBytes = 1024
)

// change is the transition of one object in a batch. before and after are nil if the object is absent. They are the
// same entry if the object was touched but has no net change.
type change struct {
	resource      string
	before, after *Entry
	// version is the resourceVersion of the watch event.
	version Version
}

// batch contains the changes of the raft entries in (previous, index].
type batch struct {
	previous, index uint64
	changes         []change
	// lossy is set if an object may have appeared and vanished within the batch.
	lossy bool
	added time.Time
	bytes int
}

// splits reports whether index lies strictly inside the batch. This cache never had the state at such an index, so a
// client can only have received that state from another manager.
func (b *batch) splits(index uint64) bool { return b.previous < index && index < b.index }

// history is the one buffer that all watches read. It contains every change after the raft index in the "start" field.
type history struct {
	start   uint64
	batches []*batch
	bytes   int
}

// add appends b if it has changes or is lossy, and then trims the history.
func (h *history) add(b *batch) {
	for _, c := range b.changes {
		b.bytes += changeBytes
		if c.before != nil && c.before != c.after {
			b.bytes += len(c.before.body)
		}
	}
	if len(b.changes) > 0 || b.lossy {
		b.bytes += changeBytes
		h.batches, h.bytes = append(h.batches, b), h.bytes+b.bytes
	}
	h.trim(b.added)
}

// trim drops the oldest batches that exceed the limits. The latest batch remains for burstAge, whatever its size.
func (h *history) trim(now time.Time) {
	dropped := 0
	for i, oldest := range h.batches {
		if h.bytes <= historyBytes || now.Sub(oldest.added) < burstAge && (h.bytes <= burstBytes || i == len(h.batches)-1) {
			break
		}
		h.start, h.bytes = oldest.index, h.bytes-oldest.bytes
		dropped++
	}
	h.batches = slices.Delete(h.batches, 0, dropped)
}

// after returns the batches that end after index.
func (h *history) after(index uint64) []*batch {
	return h.batches[sort.Search(len(h.batches), func(i int) bool { return h.batches[i].index > index }):]
}

// replaced finds the objects that have changed after index, and returns the entries that they had at index, by key. The
// entry is nil for an object that did not exist yet.
func (h *history) replaced(resource string, index uint64) map[string]*Entry {
	earlier := make(map[string]*Entry)
	for _, b := range slices.Backward(h.after(index)) {
		for _, c := range slices.Backward(b.changes) {
			if c.resource == resource {
				earlier[c.entry().Key] = c.before
			}
		}
	}
	return earlier
}

// entry returns the last state of the object.
func (c change) entry() *Entry {
	if c.after != nil {
		return c.after
	}
	return c.before
}
