package images

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
)

// Ensure returns the named image, ready to run. It tries the local store, then the nodes in source,
// then the registry. A name with a digest matches exactly that content. Concurrent callers for the
// same image share one transfer.
func (s *Store) Ensure(ctx context.Context, name string, source Source, auth string,
	progress func(Progress),
) (*Image, error) {
	r, err := image.Parse(name)
	if err != nil {
		return nil, err
	}
	ctx = s.inNamespace(ctx)
	if img := s.cachedImage(r); img != nil {
		return img, nil
	}
	return s.flights.do(ctx, flightKey{contentKey(r), auth}, progress, func(ctx context.Context, progress func(Progress)) (*Image, error) {
		record, err := s.records().find(ctx, r)
		if errdefs.IsNotFound(err) {
			record, err = s.fetch(ctx, r, source, auth, progress)
		}
		if err != nil {
			return nil, fmt.Errorf("image %q: %w", name, err)
		}
		return s.prepare(ctx, record)
	})
}

// Pull pulls the named image from its registry, even if it is present locally. It skips the pull only if
// the name has a digest and that content is already present.
func (s *Store) Pull(ctx context.Context, name, auth string, progress func(Progress)) (*clusterpb.NodeImage, error) {
	r, err := image.Parse(name)
	if err != nil {
		return nil, err
	}
	ctx = s.inNamespace(ctx)
	_, err = s.flights.do(ctx, flightKey{"pull " + contentKey(r), auth}, progress, func(ctx context.Context, progress func(Progress)) (*Image, error) {
		record, err := s.fromRegistry(ctx, r, auth, progress)
		if err != nil {
			return nil, fmt.Errorf("image %q: %w", name, err)
		}
		img, err := s.prepare(ctx, record)
		if err != nil {
			return nil, err
		}
		_, err = s.records().bind(ctx, r, record.Target, taggedNow())
		return img, err
	})
	if err != nil {
		return nil, err
	}
	s.changed.Notify()
	record, err := s.records().Get(ctx, r.Name())
	if err != nil {
		return nil, fmt.Errorf("image %q: %w", name, err)
	}
	return s.nodeImage(ctx, record), nil
}

// contentKey returns r's digest, or its name if r is not pinned.
func contentKey(r image.Ref) string {
	if r.IsPinned() {
		return r.Digest.String()
	}
	return r.Name()
}

// cachedImage returns the cached image for r's digest, or nil.
func (s *Store) cachedImage(r image.Ref) *Image {
	if !r.IsPinned() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ready[r.Digest]
}

// fetch tries other nodes and then the registry.
func (s *Store) fetch(ctx context.Context, r image.Ref, source Source, auth string, progress func(Progress)) (images.Image, error) {
	var errPeers error
	if source.holds(r) && s.cfg.Fetcher != nil {
		record, err := s.fromPeers(ctx, r, source, progress)
		if err == nil {
			record, err = s.records().adopt(ctx, r, record.Target, source.Loaded)
		}
		if err == nil {
			s.changed.Notify()
			return record, nil
		}
		if ctx.Err() != nil {
			return images.Image{}, context.Cause(ctx)
		}
		errPeers = fmt.Errorf("other nodes: %w", err)
		s.cfg.Log.WarnContext(ctx, "cannot fetch image from other nodes, will try its registry", "image", r.Name(), "err", err)
	}
	record, err := s.fromRegistry(ctx, r, auth, progress)
	if err == nil {
		record, err = s.records().adopt(ctx, r, record.Target, false)
	}
	if err == nil {
		s.changed.Notify()
		return record, nil
	}
	if ctx.Err() != nil {
		return images.Image{}, context.Cause(ctx)
	}
	if errPeers == nil {
		errPeers = errors.New("no node has it")
	}
	return images.Image{}, fmt.Errorf("%w, %s (%w)", err, image.LoadRemedy, errPeers)
}

// holds reports whether the source's nodes have the image that r refers to.
func (s Source) holds(r image.Ref) bool {
	return len(s.Addrs) > 0 && (!r.IsPinned() || s.Digest == r.Digest)
}
