package keystore

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	replicapb "github.com/muster/muster/proto/replica/v1"
)

// Keeper reconciles the on-disk encryption of a running node with the cluster's policy.
type Keeper struct {
	replicapb.UnimplementedLockServiceServer

	Store *Store
	// Files lists every file sealed with the data key. They must stay open while Run is running.
	Files []Resealer
	// OnLock is called when the unlock key starts to protect keys that were previously on disk in cleartext.
	OnLock func()
	Log    *slog.Logger

	mu        sync.Mutex
	applied   uint64        // highest policy version applied
	failure   error         // error from the last attempt
	attempted chan struct{} // closed after the next attempt; nil if there are no waiters
}

// Run applies the policy immediately and again whenever the changed channel is signaled, until ctx is
// done. It skips an attempt if the policy is not known yet.
func (k *Keeper) Run(ctx context.Context, changed <-chan struct{}, policy func() (p Policy, known bool)) {
	retry := wait.Jittered(500*time.Millisecond, time.Minute)
	for ctx.Err() == nil {
		var err error
		if p, known := policy(); known {
			err = k.Apply(p)
		}
		if err == nil {
			retry.Reset()
			receive(ctx, changed)
			continue
		}
		d := retry.Next()
		k.Log.WarnContext(ctx, "cannot encrypt the state on disk: will retry", "in", d, "err", err)
		wait.Sleep(ctx, d)
	}
}

func receive(ctx context.Context, c <-chan struct{}) {
	select {
	case <-c:
	case <-ctx.Done():
	}
}

// Apply makes one attempt to apply a policy.
func (k *Keeper) Apply(p Policy) error {
	key, wasLocked := k.Store.Keys.Current(), k.Store.Locked()
	err := k.Store.Apply(p, k.Files...)
	locked := k.Store.Locked()
	if k.Store.Keys.Current() != key {
		k.Log.Info("this node has a new data key", "autolock", locked)
	}
	if locked && !wasLocked {
		k.OnLock()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.failure = err; err == nil {
		k.applied = max(k.applied, p.Version)
	}
	if k.attempted != nil {
		close(k.attempted)
		k.attempted = nil
	}
	return err
}

// Warnings returns a warning for the operator if the disk does not match the policy.
func (k *Keeper) Warnings() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.failure == nil {
		return nil
	}
	return []string{"the state on disk cannot be encrypted with a new key: is the disk full? The daemon's log has the cause"}
}

// AwaitLock implements LockService.
func (k *Keeper) AwaitLock(ctx context.Context, r *replicapb.AwaitLockRequest) (*replicapb.AwaitLockResponse, error) {
	for ctx.Err() == nil {
		applied, attempted := k.progress()
		if applied >= r.GetVersion() {
			return &replicapb.AwaitLockResponse{}, nil
		}
		receive(ctx, attempted)
	}
	return nil, context.Cause(ctx)
}

func (k *Keeper) progress() (applied uint64, attempted <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.attempted == nil {
		k.attempted = make(chan struct{})
	}
	return k.applied, k.attempted
}
