package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/internal/image/registryhosts"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

// Push sends a tag, or all tags of a repository, to their registry. It returns each name with the
// digest and size of its manifest in the registry. If the node stores only a part of a
// multi-platform image, it pushes one platform.
func Push(ctx context.Context, s *Store, r *controlpb.PushImageRequest, progress func(Progress)) (pushed []*clusterpb.NodeImage, err error) {
	login, err := credential.Parse(r.GetRegistryAuth())
	if err != nil {
		return nil, err
	}
	ctx = s.inNamespace(ctx)
	found, err := toPush(ctx, s.records(), r)
	if err != nil {
		return nil, err
	}
	for _, record := range found {
		if err := checkWrite(ctx, record); err != nil {
			return nil, err
		}
	}
	release, err := s.leaseContent(ctx, found)
	if err != nil {
		return nil, err
	}
	defer release()
	defer s.changed.Notify()
	for _, record := range found {
		manifest, err := s.push(ctx, record, r.GetPlatform(), login, progress)
		if err != nil {
			return nil, err
		}
		if err := markPushed(ctx, s.records(), record); err != nil && !errdefs.IsNotFound(err) {
			return nil, fmt.Errorf("image %q: record the push: %w", image.Familiar(record.Name), err)
		}
		s.emit(ctx, "push", record)
		pushed = append(pushed, &clusterpb.NodeImage{Name: record.Name, Digest: manifest.Digest.String(), SizeBytes: manifest.Size})
	}
	return pushed, nil
}

// markPushed makes the registry authoritative for a tag, as if the tag had been pulled. It does nothing if the tag was
// moved during the upload.
func markPushed(ctx context.Context, rs records, pushed images.Image) error {
	defer rs.lock(pushed.Name)()
	now, err := rs.Get(ctx, pushed.Name)
	if err != nil || now.Target.Digest != pushed.Target.Digest {
		return err
	}
	delete(now.Labels, loadedLabel)
	_, err = rs.Update(ctx, now, "labels."+loadedLabel)
	return err
}

func toPush(ctx context.Context, rs records, r *controlpb.PushImageRequest) ([]images.Image, error) {
	ref, err := parseTag(r.GetImage())
	switch {
	case err != nil:
		return nil, err
	case r.GetAllTags() && ref.Tag != "":
		return nil, fmt.Errorf("image %q: to push all tags, omit the tag: %w", r.GetImage(), errdefs.ErrInvalidArgument)
	case r.GetAllTags():
		return rs.tags(ctx, ref)
	}
	record, err := rs.findByReference(ctx, r.GetImage())
	return []images.Image{record}, err
}

func (s *Store) push(ctx context.Context, record images.Image, platform string, login credential.Login, progress func(Progress)) (ocispec.Descriptor, error) {
	cs := s.cfg.Client.ContentStore()
	manifest, parts, err := pushable(ctx, cs, record, platform)
	if err != nil {
		return manifest, err
	}
	if platform != "" {
		record.Target = manifest
	}
	var total int64
	for _, v := range parts {
		total += v.storedBytes()
		for _, layer := range v.manifest.Layers {
			progress(Progress{Stage: "pushing", Total: total, Layer: layerProgress(layer, 0)})
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stall := s.cfg.RegistryStall
	watchdog := time.AfterFunc(stall, func() { stop(image.NoAnswer(stall)) })
	defer watchdog.Stop()
	var done atomic.Int64
	source := meteredProvider{cs, func(blob ocispec.Descriptor, end int64, n int) {
		watchdog.Reset(stall)
		progress(Progress{Stage: "pushing", Done: min(done.Add(int64(n)), total), Total: total, Layer: layerProgress(blob, end)})
	}}
	ref, _ := image.Parse(record.Name) // valid: it was looked up by reference
	registry := s.registries.Open(ctx, s.cfg.CertsDir, ref.Registry(), login)
	if manifest, err = upload(ctx, registry, source, ref, record.Target, manifest); err == nil {
		return manifest, nil
	}
	if silent, ok := errors.AsType[image.NoAnswer](context.Cause(ctx)); ok {
		err = silent
	}
	if err = registry.Refusal(err); errdefs.IsPermissionDenied(err) {
		err = fmt.Errorf(`registry %[1]s denied the push; check the name, and run "muster login %[1]s": %w`, ref.Registry(), errdefs.ErrPermissionDenied)
	}
	return manifest, fmt.Errorf("image %q: %w", ref.Familiar(), err)
}

// upload pushes a tag and returns the descriptor that the tag now resolves to. If the repository already has the
// image's complete index, the tag points to that index and therefore still covers the other platforms. Otherwise the
// tag points to the part of the image that the node stores completely (the parameter "own").
func upload(ctx context.Context, registry *registryhosts.Registry, source content.Provider, tag image.Ref, index, own ocispec.Descriptor) (ocispec.Descriptor, error) {
	tagOnly := false
	if index.Digest != own.Digest {
		_, _, err := registry.Resolve(ctx, tag.Pin(index.Digest).Exact())
		if err == nil {
			own, tagOnly = index, true
			// Ignore NotFound and PermissionDenied. A registry may return either for a repository that does not exist
			// yet.
		} else if !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(registry.Refusal(err)) {
			return own, err
		}
	}
	pusher, err := registry.Pusher(ctx, tag.Pin(own.Digest).String())
	if err != nil {
		return own, err
	}
	if tagOnly {
		_, err = remotes.PushHandler(pusher, source)(ctx, own)
		return own, err
	}
	return own, remotes.PushContent(ctx, pusher, own, source, semaphore.NewWeighted(maxBlobs), platforms.All, nil)
}

// pushable returns the largest part of an image that the node stores completely, and the variants of that part. The
// part is the entire image, or else one platform. If platform is not empty, the part is always that platform.
func pushable(ctx context.Context, cs content.Store, record images.Image, platform string) (ocispec.Descriptor, []variant, error) {
	own, err := exportedVariant(ctx, cs, record, platform)
	if err != nil || platform != "" {
		return own.desc, []variant{own}, err
	}
	all, err := variantsOf(ctx, cs, record.Target)
	if slices.ContainsFunc(all, func(v variant) bool { return !v.complete() }) {
		return own.desc, []variant{own}, err
	}
	return record.Target, all, err
}

// exportedVariant is like selectVariant, but returns FailedPrecondition for an incomplete image.
func exportedVariant(ctx context.Context, cs content.Store, record images.Image, platform string) (variant, error) {
	v, err := selectVariant(ctx, cs, record, platform)
	if errdefs.IsNotFound(err) && platform == "" {
		err = incompleteError(record, errdefs.ErrFailedPrecondition)
	}
	return v, err
}

// meteredProvider counts the bytes read from its content.
type meteredProvider struct {
	content.InfoReaderProvider
	// count receives the end offset and the length of each read.
	count func(blob ocispec.Descriptor, end int64, n int)
}

func (p meteredProvider) ReaderAt(ctx context.Context, desc ocispec.Descriptor) (content.ReaderAt, error) {
	r, err := p.InfoReaderProvider.ReaderAt(ctx, desc)
	return meteredReader{r, func(end int64, n int) { p.count(desc, end, n) }}, err
}

type meteredReader struct {
	content.ReaderAt
	count func(end int64, n int)
}

func (r meteredReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.ReaderAt.ReadAt(p, offset)
	r.count(offset+int64(n), n)
	return n, err
}
