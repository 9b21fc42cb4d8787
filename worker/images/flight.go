package images

import (
	"context"
	"sync"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Progress is a progress report for an image operation.
type Progress struct {
	// Stage is waiting, resolving, fetching, unpacking, pushing or done.
	Stage string
	// Done and Total are bytes; Total is 0 when it is not known.
	Done, Total int64
	// Warning names an image that a load skipped. It is set only when Stage is "done".
	Warning string
	// Layer is the layer that the report is about, if any.
	Layer LayerProgress
}

// LayerProgress is the progress of one layer, in bytes.
type LayerProgress struct {
	Digest      digest.Digest
	Done, Total int64
}

// layerProgress returns the zero value if the blob is not a layer.
func layerProgress(blob ocispec.Descriptor, done int64) LayerProgress {
	if !images.IsLayerType(blob.MediaType) {
		return LayerProgress{}
	}
	return LayerProgress{blob.Digest, min(done, blob.Size), blob.Size}
}

// flightKey identifies work that callers can share: an image and the credentials used to get it. The credentials are
// part of the key, so that one caller's access does not extend to other callers.
type flightKey struct{ image, auth string }

// flights lets callers that want the same image share one run of the work. The run is canceled when
// the last caller cancels.
type flights struct {
	mu      sync.Mutex
	running map[flightKey]*flight
}

type flight struct {
	cancel context.CancelFunc
	done   chan struct{} // closed once image and err are set
	image  *Image
	err    error

	mu      sync.Mutex
	waiters map[*waiter]struct{}
	last    *Progress // latest progress, for callers that join later
}

// waiter is a caller that waits for a run and receives its progress.
type waiter struct{ progress func(Progress) }

// do runs work for key, or waits for the run in progress.
func (f *flights) do(ctx context.Context, key flightKey, progress func(Progress),
	work func(context.Context, func(Progress)) (*Image, error),
) (*Image, error) {
	w := &waiter{progress}
	fl := f.join(ctx, key, w, work)
	select {
	case <-fl.done:
		return fl.image, fl.err
	case <-ctx.Done():
		if f.leave(key, fl, w) {
			<-fl.done
		}
		return nil, context.Cause(ctx)
	}
}

// join finds or starts the run for key. The run may already have made progress, so the caller
// receives the latest report.
func (f *flights) join(ctx context.Context, key flightKey, w *waiter,
	work func(context.Context, func(Progress)) (*Image, error),
) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running == nil {
		f.running = make(map[flightKey]*flight)
	}
	fl, ok := f.running[key]
	if !ok {
		runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		fl = &flight{cancel: cancel, done: make(chan struct{}), waiters: make(map[*waiter]struct{})}
		f.running[key] = fl
		go func() {
			defer cancel()
			fl.image, fl.err = work(runCtx, fl.notifyWaiters)
			f.end(key, fl)
			close(fl.done)
		}()
	}
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.waiters[w] = struct{}{}
	if fl.last != nil {
		w.progress(*fl.last)
	}
	return fl
}

// leave removes a caller from a run and stops its progress reports. It reports whether that was the
// last caller. If so, the run is canceled and the caller must wait for it to finish.
func (f *flights) leave(key flightKey, fl *flight, w *waiter) (last bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fl.mu.Lock()
	defer fl.mu.Unlock()
	delete(fl.waiters, w)
	if len(fl.waiters) > 0 {
		return false
	}
	// New callers must not join a canceled run.
	if f.running[key] == fl {
		delete(f.running, key)
	}
	fl.cancel()
	return true
}

func (f *flights) end(key flightKey, fl *flight) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running[key] == fl {
		delete(f.running, key)
	}
}

// notifyWaiters sends progress to all waiters.
func (fl *flight) notifyWaiters(p Progress) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.last = &p
	for w := range fl.waiters {
		w.progress(p)
	}
}
