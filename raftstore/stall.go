package raftstore

import (
	"errors"
	"fmt"
	"sync"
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
	// office: resigning would only add to its load.
	onlyVoter func() bool

	mu      sync.Mutex
	err     error         // nil, errStalled, or errOverdue for the only voter
	began   chan struct{} // closed while err is set
	changed chan struct{} // receives after errStalled begins and after it ends
}

func newStall(onlyVoter func() bool) *stall {
	return &stall{onlyVoter: onlyVoter, began: make(chan struct{}), changed: make(chan struct{}, 1)}
}

// watch is called before a write; what it returns, after it.
func (s *stall) watch() (done func()) {
	told := make(chan struct{})
	timer := time.AfterFunc(maxWrite, func() {
		if s.onlyVoter() {
			s.set(errOverdue)
		} else {
			s.set(errStalled)
		}
		close(told)
	})
	return func() {
		if !timer.Stop() {
			<-told // or a write that ends just then would count as hanging ever after
			s.set(nil)
		}
	}
}

func (s *stall) set(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.err
	s.err = err
	switch {
	case old == nil && err != nil:
		close(s.began)
	case old != nil && err == nil:
		s.began = make(chan struct{})
	}
	if errors.Is(old, errStalled) != errors.Is(err, errStalled) {
		select {
		case s.changed <- struct{}{}:
		default:
		}
	}
}

// now returns a channel that is closed when a write hangs, and an error while one does.
func (s *stall) now() (began <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.began, s.err
}

// resigns reports whether a write hangs, and this member must leave the leadership to another.
func (s *stall) resigns() bool {
	_, err := s.now()
	return errors.Is(err, errStalled)
}
