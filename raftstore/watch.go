package raftstore

import (
	"sync"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore/state"
)

// Subscription collects the Refs that changed since the last Take. Duplicates are coalesced, so a
// slow reader loses nothing and costs at most two entries per object. A task can have two entries
// because its Ref changes when it is assigned.
type Subscription struct {
	// C is signaled when Take has changes to return.
	C <-chan struct{}

	c     wait.Signal
	fsm   *FSM
	match func(state.Ref) bool

	mu    sync.Mutex
	dirty map[state.Ref]struct{}
}

// Subscribe implements [Store.Subscribe].
func (f *FSM) Subscribe() *Subscription {
	return f.SubscribeTo(func(state.Ref) bool { return true })
}

// SubscribeTo implements [Store.SubscribeTo].
func (f *FSM) SubscribeTo(match func(state.Ref) bool) *Subscription {
	c := wait.NewSignal()
	s := &Subscription{C: c, c: c, fsm: f, match: match, dirty: make(map[state.Ref]struct{})}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.subs[s] = struct{}{}
	return s
}

// Take returns the changed Refs. A State read afterwards includes those changes.
func (s *Subscription) Take() map[state.Ref]struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	dirty := s.dirty
	s.dirty = make(map[state.Ref]struct{})
	return dirty
}

// Close stops collecting.
func (s *Subscription) Close() {
	s.fsm.mu.Lock()
	defer s.fsm.mu.Unlock()
	delete(s.fsm.subs, s)
}

func (f *FSM) publish(refs []state.Ref) {
	if len(refs) == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for s := range f.subs {
		s.add(refs)
	}
}

func (s *Subscription) add(refs []state.Ref) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range refs {
		if s.match(r) {
			s.dirty[r] = struct{}{}
		}
	}
	if len(s.dirty) == 0 {
		return
	}
	s.c.Notify()
}
