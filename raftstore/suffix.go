package raftstore

import (
	"sync"

	"github.com/hashicorp/raft"
)

// suffixLog keeps an in-memory copy of the entries that raft truncates from the end of the log, until their
// replacements are written. If that write fails, for example on a full disk, raft assumes that the old entries still
// exist. Without the copy, the member could no longer follow any leader. If the member itself became the leader, it
// would leave a hole in the log.
type suffixLog struct {
	raft.LogStore
	// pending reports whether an entry has not been applied yet, which means that no snapshot covers the entry. The
	// function may be nil.
	pending func(index uint64) bool

	mu   sync.Mutex
	gone []*raft.Log // deleted from disk, in log order
}

// truncated returns the truncated entries.
func (l *suffixLog) truncated() []*raft.Log {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.gone
}

func (l *suffixLog) setTruncated(entries []*raft.Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gone = entries
}

// LastIndex implements raft.LogStore.
func (l *suffixLog) LastIndex() (uint64, error) {
	if gone := l.truncated(); len(gone) > 0 {
		return gone[len(gone)-1].Index, nil
	}
	return l.LogStore.LastIndex()
}

// GetLog implements raft.LogStore.
func (l *suffixLog) GetLog(index uint64, entry *raft.Log) error {
	for _, e := range l.truncated() {
		if e.Index == index {
			*entry = *e
			return nil
		}
	}
	return l.LogStore.GetLog(index, entry)
}

// StoreLog implements raft.LogStore.
func (l *suffixLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *suffixLog) StoreLogs(entries []*raft.Log) error {
	gone := l.truncated()
	if len(gone) == 0 || len(entries) == 0 {
		return l.LogStore.StoreLogs(entries)
	}
	// Truncated entries that are not replaced become part of the log again.
	if err := l.LogStore.StoreLogs(append(entriesBefore(gone, entries[0].Index), entries...)); err != nil {
		return err
	}
	l.setTruncated(nil)
	return nil
}

// DeleteRange implements raft.LogStore. Raft deletes entries at the start once a snapshot covers
// them, and entries at the end in order to replace them.
func (l *suffixLog) DeleteRange(from, to uint64) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	last, err := l.LogStore.LastIndex()
	if err != nil {
		return err
	}
	gone := l.truncated()
	compacts := from <= first && (l.pending == nil || !l.pending(from))
	switch {
	case compacts || len(gone) == 0 && to < last:
		return l.LogStore.DeleteRange(from, to)
	case from > last: // already deleted from disk
		return nil
	}
	var more []*raft.Log
	for i := from; i <= last; i++ {
		e := &raft.Log{}
		if err := l.LogStore.GetLog(i, e); err != nil {
			return err
		}
		more = append(more, e)
	}
	l.setTruncated(append(more, gone...))
	if err = l.LogStore.DeleteRange(from, last); err != nil {
		l.setTruncated(gone)
	}
	return err
}

// entriesBefore returns a new slice of the entries whose index is less than the given one.
func entriesBefore(entries []*raft.Log, index uint64) (first []*raft.Log) {
	for _, e := range entries {
		if e.Index < index {
			first = append(first, e)
		}
	}
	return first
}
