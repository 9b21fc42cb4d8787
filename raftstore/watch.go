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
	// state is the state that dirty leads to. It is nil unless the subscription was created by Follow.
	state *state.State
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

// Follow subscribes to all changes of a store. The subscription is also signaled by a command that changes only the
// index. Read it with [Subscription.TakeState].
func Follow(store *Store) *Subscription {
	s := store.Subscribe()
	s.fsm.mu.Lock()
	defer s.fsm.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = s.fsm.State()
	return s
}

// Take returns the changed Refs. A State read afterwards includes those changes.
func (s *Subscription) Take() map[state.Ref]struct{} {
	_, dirty := s.TakeState()
	return dirty
}

// TakeState is Take for a subscription from [Follow]. The returned state differs from the previously returned one only
// in the returned Refs, whereas the store's own state may be ahead of them.
func (s *Subscription) TakeState() (*state.State, map[state.Ref]struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dirty := s.dirty
	s.dirty = make(map[state.Ref]struct{})
	return s.state, dirty
}

// Close stops collecting.
func (s *Subscription) Close() {
	s.fsm.mu.Lock()
	defer s.fsm.mu.Unlock()
	delete(s.fsm.subs, s)
}

func (f *FSM) publish(refs []state.Ref) {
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
	if s.state != nil {
		s.state = s.fsm.State()
	} else if len(refs) == 0 || len(s.dirty) == 0 {
		return
	}
	s.c.Notify()
}
