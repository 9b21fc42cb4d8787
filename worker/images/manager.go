package images

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

const (
	// keepUnneeded is how long content is kept once the managers no longer list it as needed. A user
	// who removes a service may soon recreate it.
	keepUnneeded = time.Hour
	// keepUnderPressure replaces keepUnneeded on a nearly full disk. It is not zero, because the managers list an
	// image as needed only after the node has reported it.
	keepUnderPressure = 30 * time.Second
	// gcPeriod is how often the node checks for images to remove.
	gcPeriod = 10 * time.Minute
	// Failed copies are retried with a backoff from firstRetry up to lastRetry.
	firstRetry, lastRetry = 15 * time.Second, 10 * time.Minute
)

// imageManager carries out the managers' image orders: it fetches copies of images and garbage-collects
// unneeded ones. It does not handle the pulls for tasks.
type imageManager struct {
	imageStore imageStore
	log        *slog.Logger
	due        wait.Signal

	mu     sync.Mutex
	orders *dispatchpb.ImageOrders // nil until the first orders arrive
	// reclaimedAt is when a nearly full disk last triggered a cleanup.
	reclaimedAt time.Time

	// Owned by the run goroutine:
	retries map[digest.Digest]retry
	idle    map[digest.Digest]time.Time // when the content became unneeded
}

// imageStore is the part of the Store that the imageManager uses.
type imageStore interface {
	// copy fetches content from other nodes unless it is present.
	copy(ctx context.Context, name string, source Source) error
	// spare returns the content that no user has tagged on this node and no container uses.
	spare(ctx context.Context) ([]digest.Digest, error)
	// discard deletes all image records with the given digest.
	discard(ctx context.Context, content digest.Digest) error
}

type retry struct {
	at    time.Time
	delay time.Duration
}

func newImageManager(s imageStore, log *slog.Logger) *imageManager {
	return &imageManager{
		imageStore: s, log: log, due: wait.NewSignal(),
		retries: make(map[digest.Digest]retry), idle: make(map[digest.Digest]time.Time),
	}
}

// order replaces the orders.
func (k *imageManager) order(o *dispatchpb.ImageOrders) {
	k.mu.Lock()
	k.orders = o
	k.mu.Unlock()
	k.due.Notify()
}

func (k *imageManager) ordered() *dispatchpb.ImageOrders {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.orders
}

// Reclaim shortens the time for which unneeded images are kept, because the disk is nearly full. It does not wait for
// their removal.
func Reclaim(s *Store) { s.imageManager.reclaim() }

func (k *imageManager) reclaim() {
	k.mu.Lock()
	k.reclaimedAt = time.Now()
	k.mu.Unlock()
	k.due.Notify()
}

// gracePeriod returns how long to keep content that became unneeded at the given time. A cleanup also covers the
// content that becomes unneeded during the following gcPeriod.
func (k *imageManager) gracePeriod(since time.Time) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if since.Before(k.reclaimedAt.Add(gcPeriod)) {
		return keepUnderPressure
	}
	return keepUnneeded
}

// run carries out orders until ctx is done, and then clears them.
func (k *imageManager) run(ctx context.Context) error {
	defer k.order(nil)
	timer := time.NewTimer(gcPeriod)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.due:
		case <-timer.C:
		}
		next := gcPeriod
		if o := k.ordered(); o != nil {
			next = min(next, k.fetch(ctx, o.GetFetch()))
			next = min(next, k.collectGarbage(ctx, o.GetKeep()))
		}
		timer.Reset(next)
	}
}

// fetch fetches the ordered images sequentially and returns the delay until the failed fetches should be retried.
func (k *imageManager) fetch(ctx context.Context, orders []*dispatchpb.ImageSource) (next time.Duration) {
	next = gcPeriod
	wanted := make(map[digest.Digest]retry)
	for _, o := range orders {
		source := SourceOf(o)
		r := k.retries[source.Digest]
		if left := time.Until(r.at); left > 0 {
			wanted[source.Digest] = r
			next = min(next, left)
			continue
		}
		err := k.imageStore.copy(ctx, o.GetImage(), source)
		if err == nil || ctx.Err() != nil {
			continue
		}
		r.delay = wait.Double(r.delay, firstRetry, lastRetry)
		r.at = time.Now().Add(r.delay)
		wanted[source.Digest] = r
		next = min(next, r.delay)
		k.log.WarnContext(ctx, "cannot fetch an image replica assigned to this node",
			"image", o.GetImage(), "again_in", r.delay, "err", err)
	}
	k.retries = wanted
	return next
}

// collectGarbage removes content that has been unneeded for its grace period and returns the delay until the next
// removal.
func (k *imageManager) collectGarbage(ctx context.Context, keep []string) (next time.Duration) {
	next = gcPeriod
	spare, err := k.imageStore.spare(ctx)
	if err != nil {
		k.log.WarnContext(ctx, "cannot garbage-collect images", "err", err)
		return next
	}
	idle := make(map[digest.Digest]time.Time)
	for _, content := range spare {
		if slices.Contains(keep, content.String()) {
			continue
		}
		since, known := k.idle[content]
		if !known {
			since = time.Now()
		}
		left := k.gracePeriod(since) - time.Since(since)
		if left > 0 {
			idle[content] = since
			next = min(next, left)
			continue
		}
		if err := k.imageStore.discard(ctx, content); err != nil {
			k.log.WarnContext(ctx, "cannot remove unused image", "digest", content, "err", err)
			continue
		}
		k.log.InfoContext(ctx, "removed unused image", "digest", content)
	}
	k.idle = idle
	return next
}
