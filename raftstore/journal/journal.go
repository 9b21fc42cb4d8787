// Package journal keeps the newest events of a cluster in a manager's memory, for one
// writer and any number of readers. See DESIGN.md.
package journal

import (
	"slices"
	"sync"

	eventspb "github.com/muster/muster/proto/events/v1"
)

// The size limits of a journal. When either is reached, the oldest events are dropped.
const (
	// MaxEvents limits the number of events.
	MaxEvents = 32 << 10
	// maxBytes limits the total size of the compressed blocks.
	maxBytes = 2 << 20
)

// Journal is the sequence of events. Its methods may be called concurrently.
type Journal struct {
	mu      sync.Mutex
	view    View
	changed chan struct{} // nil while there are no waiters
}

// View returns the events that are currently retained.
func (j *Journal) View() View {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.view
}

// Changed returns a channel that is closed by the next change. Call it before View, so that a change between
// the two calls is not missed.
func (j *Journal) Changed() <-chan struct{} {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.changed == nil {
		j.changed = make(chan struct{})
	}
	return j.changed
}

// Append adds events after the existing ones. The caller must not modify the events afterwards. Retention does not
// depend on how events are grouped into calls.
func (j *Journal) Append(events ...*eventspb.Event) {
	if len(events) == 0 {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range events {
		// Earlier views share the backing array, but their slices do not include this element.
		j.view.recent = append(j.view.recent, e)
		// The newest events stay uncompressed, so readers that keep up decode nothing.
		if len(j.view.recent) >= 2*blockEvents {
			j.seal()
		}
	}
	j.wake()
}

// Restore replaces all events by those of a snapshot.
func (j *Journal) Restore(saved *eventspb.Journal) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.view = View{gap: saved.GetGap(), blocks: saved.GetBlocks(), recent: slices.Clip(saved.GetRecent())}
	j.wake()
}

func (j *Journal) wake() {
	if j.changed != nil {
		close(j.changed)
		j.changed = nil
	}
}

// seal compresses the oldest recent events into a block, and drops old blocks to stay within the
// limits.
func (j *Journal) seal() {
	v := &j.view
	// Both slices are copied, so that no backing array keeps dropped events alive.
	v.blocks = append(slices.Clip(v.blocks), compress(v.recent[:blockEvents]))
	v.recent = slices.Clone(v.recent[blockEvents:])
	for (len(v.blocks)+2)*blockEvents > MaxEvents || size(v.blocks) > maxBytes {
		*v = v.withoutOldestBlock()
	}
}
