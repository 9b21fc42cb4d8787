package worker

import (
	"context"
	"fmt"
	"sync"
)

// lowWaterMark is the highest index that every live node has acknowledged, as last reported to this node.
type lowWaterMark struct {
	mu    sync.Mutex
	index uint64
	moved chan struct{} // closed when index changes
}

func newLowWaterMark() *lowWaterMark { return &lowWaterMark{moved: make(chan struct{})} }

// raise records an index from a manager. It never lowers the mark: a new leader starts from zero,
// but earlier acknowledgments remain valid.
func (m *lowWaterMark) raise(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index <= m.index {
		return
	}
	m.index = index
	close(m.moved)
	m.moved = make(chan struct{})
}

// wait waits until the low-water mark has reached index.
func (m *lowWaterMark) wait(ctx context.Context, index uint64) error {
	for {
		m.mu.Lock()
		at, moved := m.index, m.moved
		m.mu.Unlock()
		if at >= index {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for all nodes to apply index %d, they are at %d: %w", index, at, ctx.Err())
		case <-moved:
		}
	}
}
