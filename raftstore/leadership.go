package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leadership is what this member knows of its own.
type leadership struct {
	notify <-chan bool          // from raft, which waits when it is full
	terms  chan context.Context // the present term of leadership, when not taken yet

	mu      sync.Mutex
	term    uint64        // raft's; 0 while not leading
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

// Leadership tells when this member leads: each context received stands for
// one term and is done when the term is. When it is received, State holds all
// that earlier leaders committed. The channel is closed when Run returns; a
// term that ended before it was received may be left out.
func (s *Store) Leadership() <-chan context.Context { return s.lead.terms }

// IsLeader reports whether this member leads and its State holds all that
// earlier leaders committed.
func (s *Store) IsLeader() bool {
	term, _ := s.lead.get()
	return term != 0 && !s.stall.resigns()
}

// AwaitLeadership waits until this member leads.
func (s *Store) AwaitLeadership(ctx context.Context) error {
	for {
		term, changed := s.lead.get()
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

// Leader returns the member that leads as far as this one knows, or empty
// strings. A member whose disk hangs knows it too: it can still hand calls on.
func (s *Store) Leader() (id, addr string) {
	if id, addr, ok := s.link.leads(s.raft.CurrentTerm()); ok {
		return id, addr // raft does not get to that term until it is on the disk
	}
	a, i := s.raft.LeaderWithID()
	if s.stall.resigns() && string(i) == s.id {
		return "", ""
	}
	return string(i), string(a)
}

// watchLeadership runs terms until ctx is done, or raft is of no more use.
func (s *Store) watchLeadership(ctx context.Context) (err error) {
	defer close(s.lead.terms)
	end := func() {}
	resign := func() {
		s.lead.set(0)
		end()
		end = func() {}
	}
	for err == nil {
		select {
		case <-ctx.Done():
			resign()
			return nil
		case leading := <-s.lead.notify:
			// Lost and gained again is lost: who acts as leader starts anew.
			if resign(); leading {
				end, err = s.begin(ctx)
			}
		case <-s.stall.changed:
			resign()
			if s.stall.resigns() {
				s.log.ErrorContext(ctx, "a write to the disk hangs: this manager leaves the lead to others", "for", maxWrite)
			} else if s.raft.State() == raft.Leader { // nobody else has taken it
				end, err = s.begin(ctx)
			}
		}
	}
	return err
}

// begin starts a term, and returns what ends it, once this member has applied all that came before it:
// who decides on an older state would do again what was done.
func (s *Store) begin(ctx context.Context) (end func(), err error) {
	raftTerm := s.raft.CurrentTerm() // read first, so that the barrier is of no earlier term
	switch err := s.catchUp(ctx); {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return nil, fmt.Errorf("raft takes no entry because a hand-over of the lead has not ended in %s: start the daemon again", maxHandOver)
	case err != nil:
		// The store stops, or leadership is lost again already and raft is about to say so.
		s.log.DebugContext(ctx, "leadership lost at once", "err", err)
		return func() {}, nil
	}
	s.log.InfoContext(ctx, "this manager leads", "node", s.id)
	term, cancel := context.WithCancel(ctx)
	select {
	case <-s.lead.terms: // over before it was taken
	default:
	}
	s.lead.set(raftTerm)
	s.lead.terms <- term
	return func() {
		cancel()
		s.log.InfoContext(ctx, "this manager leads no more", "node", s.id)
	}, nil
}

// maxHandOver is longer than any hand-over of the lead that ends. One may not: raft waits
// without a bound to wake a sender of entries, which may have ended with its term.
const maxHandOver = 3 * rpcTimeout

// catchUp waits until a barrier has passed, leadership is lost, or ctx is done. That has no
// bound: a follower that cannot write still answers heartbeats, and so keeps its leader in office.
//
// Raft refuses barriers during a hand-over, even one of an earlier term, and does not say when
// that is over. catchUp returns this refusal only after maxHandOver.
func (s *Store) catchUp(ctx context.Context) error {
	slow := time.AfterFunc(callTimeout, func() {
		s.log.WarnContext(ctx, `this manager is elected and waits for its first entry to be committed: see "muster swarm health"`, "for", callTimeout)
	})
	defer slow.Stop()
	for began := time.Now(); s.calls.enter(); {
		passed := make(chan error, 1)
		go func() {
			defer s.calls.leave()
			passed <- s.raft.Barrier(0).Error()
		}()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-passed:
			if !errors.Is(err, raft.ErrLeadershipTransferInProgress) || time.Since(began) > maxHandOver {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(returnPoll):
		}
	}
	return raft.ErrRaftShutdown
}
