package images

import (
	"context"
	"fmt"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
)

var _ imageStore = storeAdapter{}

// Order sets the images that the managers want the node to have.
func (s *Store) Order(o *dispatchpb.ImageOrders) {
	s.imageManager.order(o)
	s.prefetcher.order(o.GetPrefetch())
}

// Run carries out the managers' orders until ctx is done.
func (s *Store) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.prefetcher.run(ctx) })
	return s.imageManager.run(s.inNamespace(ctx))
}

// storeAdapter adapts the Store for its imageManager.
type storeAdapter struct{ *Store }

func (s storeAdapter) copy(ctx context.Context, name string, source Source) error {
	r, err := image.Parse(name)
	if err != nil {
		return err
	}
	if r.Digest != source.Digest || !source.hasImage(r) || s.cfg.Fetcher == nil {
		return fmt.Errorf("image %q: the managers listed no node to fetch it from: %w", name, errdefs.ErrInvalidArgument)
	}
	if _, err := s.records().find(ctx, r); !errdefs.IsNotFound(err) {
		return err
	}
	_, err = s.flights.do(ctx, flightKey{"copy " + contentKey(r), ""}, func(Progress) {}, func(ctx context.Context, progress func(Progress)) (*Image, error) {
		record, err := s.fromPeers(ctx, r, source, progress)
		if err == nil {
			_, err = s.records().adopt(asCopy(ctx, r, source), r, record.Target, source.Loaded)
		}
		return nil, err
	})
	if err == nil {
		s.changed.Notify()
	}
	return err
}

func (s storeAdapter) spare(ctx context.Context) (list []digest.Digest, err error) {
	records, err := s.records().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	used, err := s.usedBy(ctx)
	if err != nil {
		return nil, err
	}
	ours := make(map[digest.Digest]bool)
	for _, record := range records {
		content := record.Target.Digest
		byUser := record.Labels[taggedAtLabel] != ""
		before, known := ours[content]
		ours[content] = (before || !known) && !byUser && len(used[content]) == 0
	}
	for content, spare := range ours {
		if spare {
			list = append(list, content)
		}
	}
	return list, nil
}

func (s storeAdapter) discard(ctx context.Context, content digest.Digest) error {
	records, err := s.records().List(ctx, fmt.Sprintf("target.digest==%s", content))
	if err != nil {
		return fmt.Errorf("list images: %w", err)
	}
	defer s.Forget(&Image{Digest: content})
	for _, record := range records {
		if record.Labels[taggedAtLabel] != "" {
			return fmt.Errorf("image %q was tagged on this node: %w", image.Familiar(record.Name), errdefs.ErrFailedPrecondition)
		}
	}
	defer s.changed.Notify()
	return s.records().drop(ctx, nil, records...)
}
