package images

import (
	"context"
	"sync"
)

// layerLocks lets only one transfer at a time download or unpack a layer. The others then find the result. It
// implements containerd's unpack.KeyedLocker. The zero value is ready to use.
type layerLocks struct {
	mu sync.Mutex
	// locked has a channel for each locked key, which Unlock closes.
	locked map[string]chan struct{}
}

// Lock waits until it has locked the key or ctx is done.
func (l *layerLocks) Lock(ctx context.Context, key string) error {
	for {
		unlocked, ok := l.tryLock(key)
		if ok {
			return nil
		}
		select {
		case <-unlocked:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (l *layerLocks) tryLock(key string) (unlocked <-chan struct{}, ok bool) {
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
func (l *layerLocks) Unlock(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.locked[key])
	delete(l.locked, key)
}
