// Package digest hashes the state so that replicas can compare their states without writing to the log. All replicas
// choose the same log indexes to hash.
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

// Period is the time between checkpoints of a small state that keeps changing.
const Period = time.Minute

// tasksPerPeriod limits hashing to about 1% of a CPU.
const tasksPerPeriod = 50_000

// periods returns the number of Periods between two hashes of a state of that size.
func periods(s *state.State) int { return 1 + state.TaskCount(s)/tasksPerPeriod }

// maxDigests is the number of digests that a replica retains.
const maxDigests = 8

// Of returns the SHA-256 of the state's snapshot. The hash does not depend on whether the state was replayed or
// restored. The hash may differ between versions of muster.
func Of(s *state.State) ([]byte, error) {
	h := sha256.New()
	err := state.WriteSnapshot(h, s)
	return h.Sum(nil), err
}

// Set maps state indexes to digests.
type Set map[uint64][]byte

// Recorder keeps the latest digests of one replica. The zero value is ready for use.
type Recorder struct {
	checkpoint atomic.Pointer[state.State] // not hashed yet

	mu      sync.Mutex
	seen    uint64 // the index at the last Update
	idle    int    // the number of consecutive Updates that found that index unchanged
	digests Set
}

// Applied is called for each command and is cheap. It keeps the first state of each period as a checkpoint. A
// state's time comes from the log, so every replica chooses the same checkpoints.
func (r *Recorder) Applied(before, after *state.State) {
	if period := time.Duration(periods(after)) * Period; !before.Time.Truncate(period).Equal(after.Time.Truncate(period)) {
		r.checkpoint.Store(after)
	}
}

// Update hashes the latest checkpoint. If no checkpoint is pending, it hashes the current state, but only if
// the state has not changed for half a period. Digests of an idle state are comparable too, because idle
// replicas all reach the same index. No state is hashed twice. Call Update twice per Period.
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
	if r.digests[s.Index] = sum; len(r.digests) > maxDigests {
		delete(r.digests, slices.Min(slices.Collect(maps.Keys(r.digests))))
	}
	return nil
}

func (r *Recorder) due(current *state.State) *state.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.checkpoint.Swap(nil)
	if r.idle++; current.Index != r.seen {
		r.idle = 0
	}
	if s == nil && r.idle >= periods(current) {
		s = current
	}
	if r.seen = current.Index; s == nil || r.digests[s.Index] != nil {
		return nil
	}
	return s
}

// Skip is called instead of Update while there is no other replica to compare with. It releases the
// checkpoint.
func (r *Recorder) Skip() { r.checkpoint.Store(nil) }

// Digests returns the latest digests.
func (r *Recorder) Digests() Set {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.digests)
}
