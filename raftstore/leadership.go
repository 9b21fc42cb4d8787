package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/wait"
)

// leadership tracks whether this member is the leader.
type leadership struct {
	notify <-chan bool          // raft blocks if this channel is full
	terms  chan context.Context // buffers the current term's context until it is received

	mu      sync.Mutex
	term    uint64        // the raft term; 0 while not the leader
	changed chan struct{} // closed when term changes
}

func newLeadership(notify <-chan bool) leadership {
	return leadership{notify: notify, terms: make(chan context.Context, 1), changed: make(chan struct{})}
}

func (l *leadership) set(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term = term
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *leadership) get() (term uint64, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term, l.changed
}

// Leadership delivers one context for each term in which this member is the leader. The context is done when the term
// ends. By the time the caller receives the context, State contains everything that earlier leaders committed. The
// channel is closed when Run returns. A term may be skipped if it ends before the caller receives its context.
func (s *Store) Leadership() <-chan context.Context { return s.leadership.terms }

// IsLeader reports whether this member is the leader and its State contains everything that earlier leaders committed.
// It is false as soon as a hung disk write forces this member to step down.
func (s *Store) IsLeader() bool {
	term, _ := s.leadership.get()
	return term != 0 && !s.stall.mustStepDown()
}

// AwaitLeadership waits until this member is the leader.
func (s *Store) AwaitLeadership(ctx context.Context) error {
	for {
		term, changed := s.leadership.get()
		if term != 0 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait to become the leader: %w", context.Cause(ctx))
		}
	}
}

// Leader returns the last known leader, or empty strings. It also works while this member's disk
// hangs, so that the member can still forward calls.
func (s *Store) Leader() (id, addr string) {
	if id, addr, ok := s.observedTransport.leaderAfter(s.raft.CurrentTerm()); ok {
		return id, addr // raft does not report this leader until the leader's term is written to disk
	}
	a, i := s.raft.LeaderWithID()
	if s.stall.mustStepDown() && string(i) == s.id {
		return "", ""
	}
	return string(i), string(a)
}

// Elected notifies its single reader that a leader has started a term. Leader may report that leader only a moment
// later.
func (s *Store) Elected() <-chan struct{} { return s.observedTransport.elected }

// watchLeadership starts and ends leadership terms until ctx is done or raft becomes unusable.
func (s *Store) watchLeadership(ctx context.Context) (err error) {
	defer close(s.leadership.terms)
	end := func() {}
	resign := func() {
		s.leadership.set(0)
		end()
		end = func() {}
	}
	for err == nil {
		select {
		case <-ctx.Done():
			resign()
			return nil
		case leading := <-s.leadership.notify:
			// Always end the current term first, even if leadership was regained, so that the leader's loops restart.
			if resign(); leading {
				end, err = s.begin(ctx)
			}
		case <-s.stall.changed:
			resign()
			if s.stall.mustStepDown() {
				s.log.ErrorContext(ctx, "a disk write is stalled: this manager gives up leadership", "for", s.stall.limit)
			} else if s.raft.State() == raft.Leader { // no other member took over
				end, err = s.begin(ctx)
			}
		}
	}
	return err
}

// begin waits until this member has applied all earlier entries, starts a term, and returns a function that ends the
// term. The wait is needed because a leader that acted on stale state would repeat completed work.
func (s *Store) begin(ctx context.Context) (end func(), err error) {
	raftTerm := s.raft.CurrentTerm() // read the term first, so that the barrier cannot be from an earlier term
	switch err := s.catchUp(ctx); {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return nil, fmt.Errorf("raft accepts no entries because a leadership transfer has not finished in %s: restart the daemon", maxTransferTime)
	case err != nil:
		// The store is stopping, or leadership is already lost again and raft is about to report the loss.
		s.log.DebugContext(ctx, "leadership lost immediately", "err", err)
		return func() {}, nil
	}
	s.log.InfoContext(ctx, "this manager is now the leader", "node", s.id)
	term, cancel := context.WithCancel(ctx)
	select {
	case <-s.leadership.terms: // discard an ended term that was never received
	default:
	}
	s.leadership.set(raftTerm)
	s.observedTransport.elected.Notify()
	s.leadership.terms <- term
	return func() {
		cancel()
		s.log.InfoContext(ctx, "this manager is no longer the leader", "node", s.id)
	}, nil
}

// maxTransferTime is longer than any leadership transfer that completes. A transfer can hang: raft signals a
// replication goroutine and waits for it without a timeout, but that goroutine may have exited when its term ended.
const maxTransferTime = 3 * rpcTimeout

// catchUp waits until a raft barrier has been applied, leadership is lost, or ctx is done. The wait can last
// indefinitely: a follower that cannot write still responds to heartbeats, so the leader keeps its leadership
// even if it cannot commit the barrier.
//
// Raft rejects barriers during a leadership transfer, even a transfer from an earlier term, and does not
// report when the transfer ends. catchUp therefore retries, and returns raft.ErrLeadershipTransferInProgress
// only after maxTransferTime.
func (s *Store) catchUp(ctx context.Context) error {
	slow := time.AfterFunc(callTimeout, func() {
		s.log.WarnContext(ctx, `this manager is elected and waits for its first entry to be committed: see "muster swarm health"`, "for", callTimeout)
	})
	defer slow.Stop()
	for start := time.Now(); s.calls.enter(); {
		passed := make(chan error, 1)
		go func() {
			defer s.calls.leave()
			passed <- s.raft.Barrier(0).Error()
		}()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-passed:
			if !errors.Is(err, raft.ErrLeadershipTransferInProgress) || time.Since(start) > maxTransferTime {
				return err
			}
		}
		if !wait.Sleep(ctx, reconnectPollInterval) {
			return context.Cause(ctx)
		}
	}
	return raft.ErrRaftShutdown
}
