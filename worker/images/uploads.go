package images

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// maxUploads is the number of large blobs that a node sends at the same time. If a whole cluster shared one node's
	// bandwidth, every transfer would time out.
	maxUploads = 4
	// maxUploadTurn limits how long a slow receiver keeps others waiting. After this time, the receiver's transfer
	// gives up its upload slot and continues.
	maxUploadTurn = 30 * time.Second
	// keepAlivePeriod is the interval between messages to a waiting receiver.
	keepAlivePeriod = 2 * time.Second
)

// awaitUpload waits for one of the slots, in order of arrival, and calls keepAlive periodically meanwhile. On success,
// the caller must call release.
func awaitUpload(ctx context.Context, slots *semaphore.Weighted, keepAlive func() error) (release func(), err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	acquired := make(chan error)
	go func() { acquired <- slots.Acquire(ctx, 1) }()
	for {
		select {
		case err := <-acquired:
			if err != nil {
				return nil, context.Cause(ctx)
			}
			free := sync.OnceFunc(func() { slots.Release(1) })
			overdue := time.AfterFunc(maxUploadTurn, free)
			return func() { overdue.Stop(); free() }, nil
		case <-time.After(keepAlivePeriod):
			if err := keepAlive(); err != nil {
				cancel(err)
			}
		}
	}
}
