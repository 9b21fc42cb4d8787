package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/image"
)

const (
	// maxBlobs is how many blobs of an image are received or sent concurrently, as in Docker.
	maxBlobs = 3
	// maxAttempts limits the attempts of a download that is interrupted again and again, as in Docker.
	maxAttempts = 5
)

// errStalled aborts a transfer that no longer receives data.
var errStalled = errors.New("no progress")

// transfer is one attempt to download an image into the content store. Registries and other nodes are both accessed as
// resolvers. A transfer counts the received bytes and cancels a stalled download.
type transfer struct {
	progress func(Progress)
	watchdog *watchdog
	blobs    *semaphore.Weighted

	mu    sync.Mutex
	total map[digest.Digest]int64
	done  int64
	// reported is the byte count in the last progress report.
	reported int64
	// advanced is set once bytes of a layer have arrived. interrupted is set once a connection has failed.
	advanced, interrupted bool
}

// pull downloads the image that resolver returns for ref, unpacks it and stores it under its digest. An attempt
// fails if no data arrives for the stall time. An interrupted attempt that made progress is resumed.
func (s *Store) pull(ctx context.Context, ref image.Ref, platform ocispec.Platform, resolver remotes.Resolver, stall time.Duration,
	progress func(Progress),
) (images.Image, error) {
	if err := s.transfers.take(ctx, progress); err != nil {
		return images.Image{}, err
	}
	defer func() { <-s.transfers }()
	ctx, release, err := s.cfg.Client.WithLease(s.inNamespace(ctx)) // keeps the data of earlier attempts
	if err != nil {
		return images.Image{}, err
	}
	defer func() { _ = release(context.WithoutCancel(ctx)) }() // if this fails, the lease expires later
	progress(Progress{Stage: "resolving"})
	for attempt := 1; ; attempt++ {
		attemptCtx, stop := context.WithCancelCause(ctx)
		t := newTransfer(stall, stop, progress)
		img, err := s.cfg.Client.Pull(attemptCtx, ref.Exact(),
			client.WithResolver(&guardedResolver{Resolver: resolver, t: t, ref: ref}),
			keepTaggedAt(s.records(), ref),
			client.WithImageHandler(images.HandlerFunc(t.addExpected)),
			client.WithPlatformMatcher(platforms.Only(platform)),
			client.WithPullSnapshotter(s.cfg.Snapshotter),
			// Also fetch layers that are already unpacked from a differently compressed blob. Without them
			// the image could not be saved, pushed or served to other nodes.
			client.WithUnpackOpts([]client.UnpackOpt{client.WithUnpackFetchAllContent(), client.WithUnpackDuplicationSuppressor(&s.layerLocks)}),
			client.WithPullUnpack)
		stop(nil)
		if err == nil {
			return img.Metadata(), nil
		}
		stalled := errors.Is(context.Cause(attemptCtx), errStalled)
		if stalled {
			err = fmt.Errorf("nothing received for %v: %w", stall, errStalled)
		}
		if attempt == maxAttempts || !t.resumable(stalled) || !wait.Sleep(ctx, time.Duration(attempt-1)*time.Second) {
			return images.Image{}, err
		}
		s.cfg.Log.WarnContext(ctx, "resuming an interrupted image download", "image", ref.Name(), "err", err)
	}
}

// newTransfer returns a transfer that calls stop if it stalls.
func newTransfer(stall time.Duration, stop context.CancelCauseFunc, progress func(Progress)) *transfer {
	return &transfer{
		progress: progress, watchdog: newWatchdog(stall, func() { stop(errStalled) }),
		blobs: semaphore.NewWeighted(maxBlobs), total: make(map[digest.Digest]int64),
	}
}

// resumable reports whether a failed transfer made progress, and then lost its connection or stalled.
func (t *transfer) resumable(stalled bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.advanced && (stalled || t.interrupted)
}

// transferSlots is a semaphore that limits concurrent transfers.
type transferSlots chan struct{}

// take waits for a free transfer slot. The caller must release it.
func (t transferSlots) take(ctx context.Context, progress func(Progress)) error {
	select {
	case t <- struct{}{}:
		return nil
	default:
		progress(Progress{Stage: "waiting"})
	}
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// addExpected adds a blob to the expected total.
func (t *transfer) addExpected(_ context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.total[desc.Digest] = desc.Size
	if images.IsLayerType(desc.MediaType) {
		t.progress(Progress{Stage: "fetching", Done: t.done, Total: t.expected(), Layer: layerProgress(desc, 0)})
	}
	return nil, nil
}

// expected returns the size of the blobs found so far. The caller holds t.mu.
func (t *transfer) expected() (total int64) {
	for _, size := range t.total {
		total += size
	}
	return total
}

// received counts n newly read bytes of a blob. The parameter "done" is the blob's total so far. The method reports
// progress about once per percent, and at the end of the blob. err is the result of the read.
func (t *transfer) received(n int, err error, blob ocispec.Descriptor, done int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, broken := errors.AsType[*net.OpError](err)
	t.interrupted = t.interrupted || broken || errors.Is(err, io.ErrUnexpectedEOF)
	t.advanced = t.advanced || n > 0 && images.IsLayerType(blob.MediaType)
	t.done += int64(n)
	total := t.expected()
	if t.done-t.reported < total/100 && done < blob.Size {
		return
	}
	t.reported = t.done
	t.progress(Progress{Stage: "fetching", Done: t.done, Total: total, Layer: layerProgress(blob, done)})
}

// keepTaggedAt preserves the taggedAtLabel of an image that a user pulled by its digest. A pull normally replaces all
// labels of the digest record. If the label were lost, automatic cleanup would remove the image.
func keepTaggedAt(rs records, ref image.Ref) client.RemoteOpt {
	return func(c *client.Client, pull *client.RemoteContext) error {
		var root sync.Once // the first descriptor is the image itself
		return client.WithImageHandler(images.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
			root.Do(func() {
				if old, _ := rs.Get(ctx, ref.Pin(desc.Digest).Exact()); old.Labels[taggedAtLabel] != "" {
					pull.Labels = map[string]string{taggedAtLabel: old.Labels[taggedAtLabel]}
				}
			})
			return nil, nil
		}))(c, pull)
	}
}

// guardedResolver applies the stall timeout to every call that waits for the remote side. It names
// the result by its digest, so no tag moves before the image is complete.
type guardedResolver struct {
	remotes.Resolver
	t   *transfer
	ref image.Ref
}

func (r *guardedResolver) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	defer r.t.watchdog.watch()()
	_, desc, err := r.Resolver.Resolve(ctx, ref)
	return r.ref.Pin(desc.Digest).Exact(), desc, err
}

func (r *guardedResolver) Fetcher(ctx context.Context, ref string) (remotes.Fetcher, error) {
	fetcher, err := r.Resolver.Fetcher(ctx, ref)
	if err != nil {
		return nil, err
	}
	return remotes.FetcherFunc(func(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
		if err := r.t.blobs.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		release := sync.OnceFunc(func() { r.t.blobs.Release(1) })
		defer r.t.watchdog.watch()()
		body, err := fetcher.Fetch(ctx, desc)
		if err != nil {
			release()
			return nil, err
		}
		guarded := &guardedBody{ReadCloser: body, t: r.t, desc: desc, release: release}
		if seeker, ok := body.(io.Seeker); ok {
			return &seekableBody{guardedBody: guarded, seeker: seeker}, nil
		}
		return guarded, nil
	}), nil
}

// guardedBody is a blob being received.
type guardedBody struct {
	io.ReadCloser
	t    *transfer
	desc ocispec.Descriptor
	done int64
	// release lets the next blob start.
	release func()
}

func (b *guardedBody) Close() error {
	defer b.release()
	return b.ReadCloser.Close()
}

func (b *guardedBody) Read(p []byte) (int, error) {
	defer b.t.watchdog.watch()()
	n, err := b.ReadCloser.Read(p)
	b.done += int64(n)
	b.t.received(n, err, b.desc, b.done)
	return n, err
}

// seekableBody can resume where an earlier transfer stopped.
type seekableBody struct {
	*guardedBody
	seeker io.Seeker
}

// Seek counts the skipped bytes as received.
func (b *seekableBody) Seek(offset int64, whence int) (int64, error) {
	position, err := b.seeker.Seek(offset, whence)
	if err == nil {
		b.t.mu.Lock()
		defer b.t.mu.Unlock()
		b.t.done, b.done = b.t.done+position-b.done, position
	}
	return position, err
}
