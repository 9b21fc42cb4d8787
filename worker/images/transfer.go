package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/proto/image"
)

// errStalled aborts a transfer that no longer receives data.
var errStalled = errors.New("no progress")

// transfer is the download of one image into the content store. Registries and other nodes are both
// accessed as resolvers. It counts bytes and cancels the download if it stalls.
type transfer struct {
	stall    time.Duration
	progress func(Progress)
	stop     context.CancelCauseFunc

	mu    sync.Mutex
	total map[digest.Digest]int64
	done  int64
	// reported is the byte count in the last progress report.
	reported int64
}

// pull downloads the image that resolver returns for ref, unpacks it and stores it under its
// digest. It fails if no data arrives for the stall time.
func (s *Store) pull(ctx context.Context, ref image.Ref, platform ocispec.Platform, resolver remotes.Resolver, stall time.Duration,
	progress func(Progress),
) (images.Image, error) {
	if err := s.transfers.take(ctx, progress); err != nil {
		return images.Image{}, err
	}
	defer func() { <-s.transfers }()
	ctx, stop := context.WithCancelCause(s.inNamespace(ctx))
	defer stop(nil)
	t := &transfer{stall: stall, progress: progress, stop: stop, total: make(map[digest.Digest]int64)}
	progress(Progress{Stage: "resolving"})
	img, err := s.cfg.Client.Pull(ctx, ref.Exact(),
		client.WithResolver(&guardedResolver{Resolver: resolver, t: t, ref: ref}),
		client.WithImageHandler(images.HandlerFunc(t.addExpected)),
		client.WithPlatformMatcher(platforms.Only(platform)),
		client.WithPullSnapshotter(s.cfg.Snapshotter),
		// Also fetch layers that are already unpacked from a differently compressed blob. Without them
		// the image could not be saved, pushed or served to other nodes.
		client.WithUnpackOpts([]client.UnpackOpt{client.WithUnpackFetchAllContent()}),
		client.WithPullUnpack)
	if err != nil {
		if errors.Is(context.Cause(ctx), errStalled) {
			err = fmt.Errorf("nothing received for %v: %w", t.stall, errStalled)
		}
		return images.Image{}, err
	}
	return img.Metadata(), nil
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

// received counts n bytes of a blob, of which done bytes have arrived. It reports progress about once per
// percent, and at the end of the blob.
func (t *transfer) received(n int, blob ocispec.Descriptor, done int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done += int64(n)
	total := t.expected()
	if t.done-t.reported < total/100 && done < blob.Size {
		return
	}
	t.reported = t.done
	t.progress(Progress{Stage: "fetching", Done: t.done, Total: total, Layer: layerProgress(blob, done)})
}

// watch starts a timer that cancels the transfer after the stall timeout. The returned function stops the
// timer.
func (t *transfer) watch() (stop func() bool) {
	return time.AfterFunc(t.stall, func() { t.stop(errStalled) }).Stop
}

// guardedResolver applies the stall timeout to every call that waits for the remote side. It names
// the result by its digest, so no tag moves before the image is complete.
type guardedResolver struct {
	remotes.Resolver
	t   *transfer
	ref image.Ref
}

func (r *guardedResolver) Resolve(ctx context.Context, ref string) (string, ocispec.Descriptor, error) {
	defer r.t.watch()()
	_, desc, err := r.Resolver.Resolve(ctx, ref)
	return r.ref.Pin(desc.Digest).Exact(), desc, err
}

func (r *guardedResolver) Fetcher(ctx context.Context, ref string) (remotes.Fetcher, error) {
	fetcher, err := r.Resolver.Fetcher(ctx, ref)
	if err != nil {
		return nil, err
	}
	return remotes.FetcherFunc(func(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
		defer r.t.watch()()
		body, err := fetcher.Fetch(ctx, desc)
		if err != nil {
			return nil, err
		}
		guarded := &guardedBody{ReadCloser: body, t: r.t, desc: desc}
		if seeker, ok := body.(io.Seeker); ok {
			return &seekableBody{guardedBody: guarded, Seeker: seeker}, nil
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
}

func (b *guardedBody) Read(p []byte) (int, error) {
	defer b.t.watch()()
	n, err := b.ReadCloser.Read(p)
	b.done += int64(n)
	b.t.received(n, b.desc, b.done)
	return n, err
}

// seekableBody can resume where an earlier transfer stopped.
type seekableBody struct {
	*guardedBody
	io.Seeker
}
