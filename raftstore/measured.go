package raftstore

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/wait"
)

// measuredLog is a log store that tracks the size of its entries in bytes. Raft only counts
// entries, and their sizes can differ by a factor of ten thousand.
type measuredLog struct {
	raft.LogStore
	grown  wait.Signal // signaled after entries are stored
	writes histogram.Histogram
	latest latestWrites

	mu      sync.Mutex
	entries []entrySize // by index
	total   int
}

type entrySize struct {
	index uint64
	bytes int
}

// measure reads the entire log once. It rejects a log with a newer state format.
func measure(log raft.LogStore) (*measuredLog, error) {
	l := &measuredLog{LogStore: log, grown: wait.NewSignal()}
	first, err := log.FirstIndex()
	if err != nil {
		return nil, fmt.Errorf("read the raft log: %w", err)
	}
	last, err := log.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("read the raft log: %w", err)
	}
	for i := max(first, 1); i <= last; i++ {
		var entry raft.Log
		// Skip missing entries: installing a snapshot from the leader leaves a gap in the log. Raft itself
		// detects any gap that matters.
		if log.GetLog(i, &entry) == nil {
			if err := checkReadable(&entry); err != nil {
				return nil, err
			}
			l.add(&entry)
		}
	}
	l.grown.Notify()
	return l, nil
}

func sizeOf(entry *raft.Log) int { return len(entry.Data) + len(entry.Extensions) }

// add counts an entry. It replaces existing entries with the same or a higher index.
func (l *measuredLog) add(entry *raft.Log) {
	for n := len(l.entries); n > 0 && l.entries[n-1].index >= entry.Index; n-- {
		l.total -= l.entries[n-1].bytes
		l.entries = l.entries[:n-1]
	}
	l.entries = append(l.entries, entrySize{entry.Index, sizeOf(entry)})
	l.total += sizeOf(entry)
}

// StoreLog implements raft.LogStore.
func (l *measuredLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *measuredLog) StoreLogs(entries []*raft.Log) error {
	start := time.Now()
	err := l.LogStore.StoreLogs(entries)
	l.writes.Since(start)
	l.latest.record(time.Since(start), err)
	if err != nil {
		return err
	}
	l.mu.Lock()
	for _, e := range entries {
		l.add(e)
	}
	l.mu.Unlock()
	l.grown.Notify()
	return nil
}

// DeleteRange implements raft.LogStore.
func (l *measuredLog) DeleteRange(first, last uint64) error {
	if err := l.LogStore.DeleteRange(first, last); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = slices.DeleteFunc(l.entries, func(e entrySize) bool {
		gone := first <= e.index && e.index <= last
		if gone {
			l.total -= e.bytes
		}
		return gone
	})
	return nil
}

// bytes returns the total size of all entries.
func (l *measuredLog) bytes() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// newest returns how many of the newest entries fit in the given byte limit, capped at atMost. It returns atMost if the
// entire log fits.
func (l *measuredLog) newest(limit int, atMost uint64) (n uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total <= limit {
		return atMost
	}
	for _, e := range slices.Backward(l.entries) {
		if limit -= e.bytes; limit < 0 || n == atMost {
			break
		}
		n++
	}
	return n
}
