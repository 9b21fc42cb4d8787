// Package keylock provides a mutex per key, for callers that must be able to cancel the wait. moby/locker takes no
// context, and containerd's kmutex is an internal package.
package keylock

import (
	"context"
	"sync"
)

// Locks is a set of mutexes. It implements containerd's unpack.KeyedLocker. The zero value is ready to use.
type Locks struct {
	mu sync.Mutex
	// locked has a channel for each locked key, which Unlock closes.
	locked map[string]chan struct{}
}

// Lock waits until it has locked the key or ctx is done.
func (l *Locks) Lock(ctx context.Context, key string) error {
	for ctx.Err() == nil {
		unlocked, ok := l.tryLock(key)
		if ok {
			return nil
		}
		select {
		case <-unlocked:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

func (l *Locks) tryLock(key string) (unlocked <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if current := l.locked[key]; current != nil {
		return current, false
	}
	if l.locked == nil {
		l.locked = make(map[string]chan struct{})
	}
	l.locked[key] = make(chan struct{})
	return nil, true
}

// Unlock releases a locked key.
func (l *Locks) Unlock(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.locked[key])
	delete(l.locked, key)
}
