package images

import (
	"context"
	"testing"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// racingImageStore is a fake containerd image store in which another writer creates each record just before
// Create does.
type racingImageStore struct {
	images.Store // a call the test did not expect panics

	records map[string]images.Image
}

func (s racingImageStore) Create(_ context.Context, record images.Image) (images.Image, error) {
	s.records[record.Name] = images.Image{Name: record.Name}
	return images.Image{}, errdefs.ErrAlreadyExists
}

func (s racingImageStore) Update(_ context.Context, record images.Image, _ ...string) (images.Image, error) {
	if _, ok := s.records[record.Name]; !ok {
		return images.Image{}, errdefs.ErrNotFound
	}
	s.records[record.Name] = record
	return record, nil
}

// TestPutWithConcurrentWriter simulates loading an image while a copy of it arrives from another
// node.
func TestPutWithConcurrentWriter(t *testing.T) {
	s := racingImageStore{records: make(map[string]images.Image)}
	want := images.Image{Name: "docker.io/library/web:1", Target: ocispec.Descriptor{Digest: digest.FromString("web")}}
	put, err := records{s}.put(t.Context(), want)
	if err != nil || put.Target.Digest != want.Target.Digest || s.records[want.Name].Target.Digest != want.Target.Digest {
		t.Errorf("put %+v, %v", put, err)
	}
}

// collectingImageStore counts the deletions that wait for a garbage collection.
type collectingImageStore struct {
	images.Store

	deleted, collections int
}

func (s *collectingImageStore) Delete(ctx context.Context, _ string, opts ...images.DeleteOpt) (err error) {
	var options images.DeleteOptions
	for _, opt := range opts {
		err = opt(ctx, &options)
	}
	if s.deleted++; options.Synchronous {
		s.collections++
	}
	return err
}

func TestDropCollectsGarbageOnce(t *testing.T) {
	s := new(collectingImageStore)
	if err := (records{s}).drop(t.Context(), nil, make([]images.Image, 3)...); err != nil || s.deleted != 3 || s.collections != 1 {
		t.Errorf("%d deletions with %d collections: %v", s.deleted, s.collections, err)
	}
}
