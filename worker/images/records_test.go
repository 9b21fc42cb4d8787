package images

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/moby/locker"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	bolt "go.etcd.io/bbolt"

	"github.com/muster/muster/proto/image"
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
	put, err := records{Store: s}.put(t.Context(), want)
	if err != nil || put.Target.Digest != want.Target.Digest || s.records[want.Name].Target.Digest != want.Target.Digest {
		t.Errorf("put %+v, %v", put, err)
	}
}

// collectingImageStore counts the deletions that wait for a garbage collection.
type collectingImageStore struct {
	images.Store

	deleted, collections int
}

func (*collectingImageStore) Get(context.Context, string) (images.Image, error) {
	return images.Image{}, nil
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
	if err := (records{s, locker.New()}).drop(t.Context(), nil, make([]images.Image, 3)...); err != nil || s.deleted != 3 || s.collections != 1 {
		t.Errorf("%d deletions with %d collections: %v", s.deleted, s.collections, err)
	}
}

// interruptedImageStore calls afterGet between each read and the write that depends on it.
type interruptedImageStore struct {
	images.Store

	afterGet func()
}

func (s interruptedImageStore) Get(ctx context.Context, name string) (images.Image, error) {
	defer s.afterGet()
	return s.Store.Get(ctx, name)
}

// TestLoadedTagSurvivesOtherWriters loads an image just after another writer has read the tag.
func TestLoadedTagSurvivesOtherWriters(t *testing.T) {
	db, err := bolt.Open(filepath.Join(t.TempDir(), "meta.db"), 0o600, &bolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	ctx, rs := namespaces.WithNamespace(t.Context(), "test"), records{metadata.NewImageStore(metadata.NewDB(db, nil, nil)), locker.New()}
	manifest := func(content string) ocispec.Descriptor {
		return ocispec.Descriptor{MediaType: ocispec.MediaTypeImageManifest, Digest: digest.FromString(content), Size: 1}
	}
	for name, write := range map[string]func(records, image.Ref, images.Image) error{
		"copy": func(rs records, r image.Ref, old images.Image) error {
			_, err := rs.adopt(ctx, r, old.Target, true)
			return err
		},
		"push":   func(rs records, _ image.Ref, old images.Image) error { return markPushed(ctx, rs, old) },
		"remove": func(rs records, _ image.Ref, old images.Image) error { return rs.drop(ctx, nil, old) },
	} {
		for _, content := range []string{"same", "other"} {
			r, _ := image.Parse(name + ":" + content)
			old, errCopy := rs.adopt(ctx, r, manifest("same"), true)
			var errLoad error
			loaded := make(chan struct{})
			errWrite := write(records{interruptedImageStore{rs.Store, func() {
				go func() {
					defer close(loaded)
					_, errLoad = rs.bind(ctx, r, manifest(content), loadedNow())
				}()
				select {
				case <-loaded:
				case <-time.After(20 * time.Millisecond): // the load is waiting for the lock
				}
			}}, rs.locks}, r, old)
			<-loaded
			if err := rs.drop(ctx, nil, old); !errdefs.IsFailedPrecondition(err) {
				t.Errorf("%s: a removal that was planned before the load returned %v", r, err)
			}
			got, err := rs.Get(ctx, r.Name())
			if err := errors.Join(errCopy, errWrite, errLoad, err); err != nil ||
				got.Target.Digest != manifest(content).Digest || got.Labels[taggedAtLabel] == "" || got.Labels[loadedLabel] == "" {
				t.Errorf("%s: got %v, %v, want the loaded image", r, got, err)
			}
		}
	}
}
