package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/worker/executor"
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
	key := contentKey(r)
	if source.Pull != clusterpb.ContainerSpec_PULL_UNSPECIFIED {
		key += " " + source.Pull.String()
	}
	return s.flights.do(ctx, flightKey{key, auth}, progress, func(ctx context.Context, progress func(Progress)) (*Image, error) {
		record, err := s.records().find(ctx, r)
		// Only a stored image needs a refresh, because fetch pulls any other image from the registry anyway.
		stored := err == nil || source.hasImage(r)
		if stored && source.Pull == clusterpb.ContainerSpec_PULL_ALWAYS && !r.IsPinned() && !source.Loaded && record.Labels[loadedLabel] == "" {
			if fresh, ok := s.refresh(ctx, r, auth, progress); ok {
				return s.prepare(ctx, fresh)
			}
		}
		if errdefs.IsNotFound(err) || err == nil && omitsThisPlatform(ctx, s.cfg.Client.ContentStore(), record.Target) && s.listsThisPlatform(ctx, record) {
			record, err = s.fetch(ctx, r, source, auth, progress)
		}
		if err != nil {
			return nil, fmt.Errorf("image %q: %w", name, err)
		}
		return s.prepare(ctx, record)
	})
}

// refresh pulls the image that a tag currently refers to. If that fails, the caller uses a stored copy, so that a
// registry outage does not keep tasks from starting.
func (s *Store) refresh(ctx context.Context, r image.Ref, auth string, progress func(Progress)) (record images.Image, ok bool) {
	record, err := s.fromRegistry(ctx, r, platforms.DefaultSpec(), auth, progress)
	if err == nil {
		record, err = s.records().adopt(ctx, r, record.Target, false)
	}
	if err != nil {
		s.cfg.Log.WarnContext(ctx, "cannot pull image, will use a stored copy", "image", r.Name(), "err", err)
		return record, false
	}
	s.changed.Notify()
	return record, true
}

// listsThisPlatform reports whether an image has a variant for this node's platform, even if the node does not store
// that variant. A user may have pulled only another platform.
func (s *Store) listsThisPlatform(ctx context.Context, record images.Image) bool {
	list, _ := images.Platforms(ctx, s.cfg.Client.ContentStore(), record.Target)
	return slices.ContainsFunc(list, platforms.Default().Match)
}

// Pull pulls the named image from its registry. It always contacts the registry, even if the name has a digest and that
// content is present locally.
func (s *Store) Pull(ctx context.Context, name, auth string, progress func(Progress)) (*clusterpb.NodeImage, error) {
	return PullPlatform(ctx, s, name, "", auth, progress)
}

// PullPlatform is like [Store.Pull], but pulls the given platform, which may differ from the node's platform.
func PullPlatform(ctx context.Context, s *Store, name, platform, auth string, progress func(Progress)) (*clusterpb.NodeImage, error) {
	r, err := image.Parse(name)
	wanted, errPlatform := parsePlatform(platform)
	if err := cmp.Or(err, errPlatform); err != nil {
		return nil, err
	}
	ctx = s.inNamespace(ctx)
	_, err = s.flights.do(ctx, flightKey{"pull " + r.String() + " " + platform, auth}, progress, func(ctx context.Context, progress func(Progress)) (*Image, error) {
		started := time.Now()
		record, err := s.fromRegistry(ctx, r, wanted, auth, progress)
		if err != nil {
			return nil, fmt.Errorf("image %q: %w", name, err)
		}
		if platform == "" {
			_, err = s.prepare(ctx, record)
		} else {
			_, err = selectVariant(ctx, s.cfg.Client.ContentStore(), record, platform)
		}
		if err == nil {
			_, err = s.records().bind(ctx, r, record.Target, s.orderTag(r, taggedNow()))
		} else if record.CreatedAt.After(started) { // do not keep an unusable image
			err = errors.Join(err, s.records().drop(context.WithoutCancel(ctx), nil, record))
		}
		return nil, err
	})
	if err != nil {
		return nil, err
	}
	s.changed.Notify()
	record, err := s.records().Get(ctx, r.Name())
	if err != nil {
		return nil, fmt.Errorf("image %q: %w", name, err)
	}
	s.emit(ctx, "pull", record)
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
	if source.hasImage(r) && s.cfg.Fetcher != nil {
		record, err := s.fromPeers(ctx, r, source, progress)
		if err == nil {
			record, err = s.records().adopt(asCopy(ctx, r, source), r, record.Target, source.Loaded)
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
	if source.Pull == clusterpb.ContainerSpec_PULL_NEVER {
		return images.Image{}, cmp.Or(errPeers, fmt.Errorf("%w: change the policy, %s", executor.ErrPullForbidden, image.LoadRemedy))
	}
	record, err := s.fromRegistry(ctx, r, platforms.DefaultSpec(), auth, progress)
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
	// Only a tag that the managers have resolved comes with a digest, so the name was correct.
	if refusal, ok := errors.AsType[*image.Refusal](err); ok && r.IsPinned() && r.Tag != "" {
		refusal.ResolvedTag = image.Familiar(r.Name())
	}
	return images.Image{}, fmt.Errorf("%w, %s (%w)", err, image.LoadRemedy, errPeers)
}

// hasImage reports whether the source's nodes have the image that r refers to.
func (s Source) hasImage(r image.Ref) bool {
	return len(s.Addrs) > 0 && (!r.IsPinned() || s.Digest == r.Digest)
}
