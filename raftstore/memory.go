package raftstore

import (
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// memorySnapshots keeps the latest snapshot in memory. Like the disk store, it exposes a snapshot only once the
// snapshot is complete. Raft's in-memory store exposes incomplete snapshots.
type memorySnapshots struct {
	mu     sync.Mutex
	index  uint64
	latest *raft.InmemSnapshotStore
}

// Create implements raft.SnapshotStore.
func (m *memorySnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	next := raft.NewInmemSnapshotStore()
	sink, err := next.Create(v, index, term, c, cIndex, t)
	return memorySink{sink, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if index >= m.index {
			m.index, m.latest = index, next
		}
	}}, err
}

// List implements raft.SnapshotStore.
func (m *memorySnapshots) List() ([]*raft.SnapshotMeta, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest.List()
}

// Open implements raft.SnapshotStore.
func (m *memorySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest.Open(id)
}

type memorySink struct {
	raft.SnapshotSink
	publish func()
}

// Close implements raft.SnapshotSink.
func (s memorySink) Close() error {
	s.publish()
	return nil
}
