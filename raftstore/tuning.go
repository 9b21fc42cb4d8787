package raftstore

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// tuning changes the configuration of a running raft. ReloadConfig cannot change the leader lease, so tuning writes to
// the private variable that ReloadConfig also writes to. Raft reads the lease from that variable at every check.
type tuning struct {
	mu     sync.Mutex
	raft   *raft.Raft
	config *atomic.Value // of raft.Config
}

// newTuning panics if a new version of raft has renamed the variable or changed its type. Every test opens a store, so
// such a version cannot go unnoticed.
func newTuning(r *raft.Raft) *tuning {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	config := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(*atomic.Value) //nolint:forcetypeassert // see above
	return &tuning{raft: r, config: config}
}

func (t *tuning) change(edit func(*raft.Config)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.config.Load().(raft.Config) //nolint:forcetypeassert // see newTuning
	next := old
	edit(&next)
	defer t.config.Store(next)
	if next.HeartbeatTimeout >= old.HeartbeatTimeout {
		return nil
	}
	// Only ReloadConfig restarts raft's timers. It rejects a lease that exceeds the heartbeat timeout, so shorten the
	// lease first.
	old.LeaderLeaseTimeout = min(old.LeaderLeaseTimeout, next.HeartbeatTimeout)
	t.config.Store(old)
	shorter := t.raft.ReloadableConfig()
	shorter.HeartbeatTimeout, shorter.ElectionTimeout = next.HeartbeatTimeout, next.ElectionTimeout
	return t.raft.ReloadConfig(shorter)
}
