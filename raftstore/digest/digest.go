// Package digest hashes the state at log indexes that all replicas choose alike, so that
// they can compare their copies without writing to the log.
package digest

import (
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/muster/muster/raftstore/state"
)

// Period is the time between checkpoints of a state that keeps changing.
const Period = time.Minute

// kept is how many digests a replica remembers.
const kept = 8

// Of returns the SHA-256 of the state's snapshot, which does not depend on whether the
// state was replayed or restored. It may differ between versions of muster.
func Of(s *state.State) ([]byte, error) {
	h := sha256.New()
	err := state.WriteSnapshot(h, s)
	return h.Sum(nil), err
}

// Set has digests by the index of their state.
type Set map[uint64][]byte

// Recorder keeps the latest digests of one replica. The zero value is ready for use.
type Recorder struct {
	checkpoint atomic.Pointer[state.State] // not hashed yet

	mu      sync.Mutex
	seen    uint64 // the index at the last Update
	digests Set
}

// Applied is told of each command, and costs next to nothing. The first state of each
// Period is a checkpoint: its time comes from the log, so it is the same everywhere.
func (r *Recorder) Applied(before, after *state.State) {
	if !before.Time.Truncate(Period).Equal(after.Time.Truncate(Period)) {
		r.checkpoint.Store(after)
	}
}

// Update hashes the latest checkpoint. If that is done, it hashes the current state
// provided that has not changed since the last call: all replicas come to rest at the
// same index. No state is hashed twice. Call it twice a Period.
func (r *Recorder) Update(current *state.State) error {
	s := r.due(current)
	if s == nil {
		return nil
	}
	sum, err := Of(s)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.digests == nil {
		r.digests = make(Set)
	}
	if r.digests[s.Index] = sum; len(r.digests) > kept {
		delete(r.digests, slices.Min(slices.Collect(maps.Keys(r.digests))))
	}
	return nil
}

func (r *Recorder) due(current *state.State) *state.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.checkpoint.Swap(nil)
	if s == nil && current.Index == r.seen {
		s = current
	}
	if r.seen = current.Index; s == nil || r.digests[s.Index] != nil {
		return nil
	}
	return s
}

// Skip is called instead of Update while there is nobody to compare with. It lets go of
// the checkpoint.
func (r *Recorder) Skip() { r.checkpoint.Store(nil) }

// Digests returns the latest digests.
func (r *Recorder) Digests() Set {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.digests)
}
