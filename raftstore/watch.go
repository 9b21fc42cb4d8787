package raftstore

import (
	"sync"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/raftstore/state"
)

// Subscription collects the Refs that changed since the last Take. Duplicates are coalesced, so a slow reader loses
// nothing and costs at most two entries per object. A task can have two entries because its Ref changes when the task
// is assigned to a node.
type Subscription struct {
	// C is signaled when Take has changes to return.
	C <-chan struct{}

	c     wait.Signal
	fsm   *FSM
	match func(state.Ref) bool

	mu    sync.Mutex
	dirty map[state.Ref]struct{}
	// state is the state that includes all changes in the dirty set, and no later ones.
	state *state.State
	// follows is set by Follow.
	follows bool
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
	f.subs[s], s.state = struct{}{}, f.State()
	return s
}

// Follow subscribes to all changes of a store. The subscription is also signaled by a command that changes only the
// index. Read it with [Subscription.TakeState].
func Follow(store *Store) *Subscription {
	s := store.Subscribe()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follows = true
	return s
}

// Take returns the changed Refs. A State read afterwards includes those changes.
func (s *Subscription) Take() map[state.Ref]struct{} {
	_, dirty := s.TakeState()
	return dirty
}

// TakeState is like Take, but also returns a state. That state differs from the previously returned state only in the
// objects that the returned Refs identify. The store's own state may already contain later changes.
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
	if len(s.dirty) == 0 && len(refs) > 0 && s.match(refs[0]) {
		s.dirty = make(map[state.Ref]struct{}, len(refs)) // a map that grows leaves its own size in garbage
	}
	for _, r := range refs {
		if s.match(r) {
			s.dirty[r] = struct{}{}
		}
	}
	if s.state = s.fsm.State(); s.follows || len(refs) > 0 && len(s.dirty) > 0 {
		s.c.Notify()
	}
}
