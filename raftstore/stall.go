package raftstore

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// maxWrite is how long a leader may take to write its log. A disk that hangs
// stops raft's main loop and nothing else: heartbeats go on, so that nobody
// stands for election, while no write gets through.
const maxWrite = 1250 * time.Millisecond

var (
	errOverdue = errors.New("the disk of this manager has not written for " + maxWrite.String())
	errStalled = fmt.Errorf("%w: it does not lead until it does", errOverdue)
)

// watchedLog is a log that notices when a write hangs.
type watchedLog struct {
	raft.LogStore
	stall *stall
}

// StoreLog implements raft.LogStore.
func (l watchedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l watchedLog) StoreLogs(entries []*raft.Log) error {
	defer l.stall.watch()()
	return l.LogStore.StoreLogs(entries)
}

// stall is whether the disk hangs.
type stall struct {
	// onlyVoter reports whether no other member could take over. Such a leader stays in
	// office and waits for the write: resigning would only add to its load.
	onlyVoter func() bool
	// overdue is set while a write takes longer than maxWrite, also for the only voter.
	overdue atomic.Bool

	mu      sync.Mutex
	hangs   bool
	began   chan struct{} // closed while it hangs
	changed chan struct{} // receives after it begins and after it ends
}

func newStall(onlyVoter func() bool) *stall {
	return &stall{onlyVoter: onlyVoter, began: make(chan struct{}), changed: make(chan struct{}, 1)}
}

// watch is called before a write; what it returns, after it.
func (s *stall) watch() (done func()) {
	told := make(chan struct{})
	timer := time.AfterFunc(maxWrite, func() {
		s.overdue.Store(true)
		s.set(!s.onlyVoter())
		close(told)
	})
	return func() {
		if !timer.Stop() {
			<-told // or a write that ends just then would count as hanging ever after
			s.overdue.Store(false)
			s.set(false)
		}
	}
}

func (s *stall) set(hangs bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hangs == hangs {
		return
	}
	if s.hangs = hangs; hangs {
		close(s.began)
	} else {
		s.began = make(chan struct{})
	}
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// now reports whether the disk hangs, and returns what is closed when it does.
func (s *stall) now() (hangs bool, began <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hangs, s.began
}
