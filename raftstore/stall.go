package raftstore

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/wait"
)

// maxWrite is how long a write to the log may take before the leader steps down. The limit is needed because a hung
// disk blocks only raft's main loop. Heartbeats continue, so without the limit the followers would keep a leader that
// cannot write. Config.Multiplier scales it.
const maxWrite = 1250 * time.Millisecond

var (
	errOverdue = errors.New("this manager's disk has not completed a write in time")
	errStalled = fmt.Errorf("%w: it cannot be the leader until the write completes", errOverdue)
)

// watchedLog is a log store that detects hung writes, and ends quiescence before each write.
type watchedLog struct {
	raft.LogStore
	stall *stall
	quiet *quiescence
}

// StoreLog implements raft.LogStore.
func (l watchedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l watchedLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		l.quiet.beginWrite(entries[len(entries)-1].Index)
	}
	defer l.stall.watch()()
	return l.LogStore.StoreLogs(entries)
}

// stall tracks whether the disk hangs.
type stall struct {
	// onlyVoter reports whether this member is the only voter, so that no other member could take over. The only voter
	// does not step down during a hung write, because stepping down would only add to its load.
	onlyVoter func() bool
	// limit is how long a write may take.
	limit time.Duration

	mu      sync.Mutex
	err     error         // nil, errStalled, or errOverdue for the only voter
	started chan struct{} // closed while err is set
	changed wait.Signal   // signaled when err changes to or from errStalled
}

func newStall(onlyVoter func() bool, limit time.Duration) *stall {
	return &stall{onlyVoter: onlyVoter, limit: limit, started: make(chan struct{}), changed: wait.NewSignal()}
}

// watch is called before a write. Call the returned function after the write.
func (s *stall) watch() (done func()) {
	fired := make(chan struct{})
	timer := time.AfterFunc(s.limit, func() {
		if s.onlyVoter() {
			s.set(errOverdue)
		} else {
			s.set(errStalled)
		}
		close(fired)
	})
	return func() {
		if !timer.Stop() {
			<-fired // wait for the timer's function, which could otherwise set the error after it is cleared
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
		close(s.started)
	case old != nil && err == nil:
		s.started = make(chan struct{})
	}
	if errors.Is(old, errStalled) != errors.Is(err, errStalled) {
		s.changed.Notify()
	}
}

// now returns a channel that is closed when a write starts to hang. It also returns an error if a write is
// hanging at the moment.
func (s *stall) now() (started <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.started, s.err
}

// mustStepDown reports whether this member must give up leadership because a write hangs.
func (s *stall) mustStepDown() bool {
	_, err := s.now()
	return errors.Is(err, errStalled)
}
