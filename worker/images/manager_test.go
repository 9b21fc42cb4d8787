package images

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/opencontainers/go-digest"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// fakeImageStore is a fake imageStore backed by a list of digests.
type fakeImageStore struct {
	mu      sync.Mutex
	content []digest.Digest
	failing bool
	tried   int
}

func (r *fakeImageStore) copy(_ context.Context, _ string, source Source) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tried++
	if r.failing {
		return errors.New("no node answers")
	}
	r.content = append(r.content, source.Digest)
	return nil
}

func (r *fakeImageStore) spare(context.Context) ([]digest.Digest, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.content), nil
}

func (r *fakeImageStore) discard(_ context.Context, content digest.Digest) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.content = slices.DeleteFunc(r.content, func(d digest.Digest) bool { return d == content })
	return nil
}

// setFailing sets whether copies fail and returns the number of attempts so far.
func (r *fakeImageStore) setFailing(failing bool) (tried int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failing = failing
	return r.tried
}

func (r *fakeImageStore) left(t *testing.T) []digest.Digest {
	t.Helper()
	list, _ := r.spare(t.Context()) // never fails
	return list
}

func withImageManager(t *testing.T, r *fakeImageStore, test func(k *imageManager)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		k := newImageManager(r, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- k.run(ctx) }()
		test(k)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// TestImageManagerDropsUnneededImages checks that unneeded images are dropped after an hour. Images on
// the managers' keep list stay, and nothing is dropped before the first list arrives.
func TestImageManagerDropsUnneededImages(t *testing.T) {
	r := &fakeImageStore{content: []digest.Digest{"old", "kept", "back"}}
	withImageManager(t, r, func(k *imageManager) {
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		if left := r.left(t); len(left) != 3 {
			t.Errorf("%v remain before the first message from a manager, want all 3", left)
		}
		k.order(&dispatchpb.ImageOrders{Keep: []string{"kept"}})
		time.Sleep(keepUnneeded / 2)
		k.order(&dispatchpb.ImageOrders{Keep: []string{"kept", "back"}})
		synctest.Wait()
		k.order(&dispatchpb.ImageOrders{Keep: []string{"kept"}})
		time.Sleep(keepUnneeded/2 + time.Second)
		synctest.Wait()
		if left, want := r.left(t), []digest.Digest{"kept", "back"}; !slices.Equal(left, want) {
			t.Errorf("%v remain, want %v: the grace period restarts when an image is needed again", left, want)
		}
		time.Sleep(keepUnneeded)
		synctest.Wait()
		if left, want := r.left(t), []digest.Digest{"kept"}; !slices.Equal(left, want) {
			t.Errorf("%v is left, want %v", left, want)
		}
	})
}

// TestImageManagerFetchesWithBackoff checks that requested images are fetched, and that failures are retried with
// backoff even if new orders keep arriving.
func TestImageManagerFetchesWithBackoff(t *testing.T) {
	r := &fakeImageStore{failing: true}
	withImageManager(t, r, func(k *imageManager) {
		o := &dispatchpb.ImageOrders{Fetch: []*dispatchpb.ImageSource{{Image: "web@x", Digest: "x"}}, Keep: []string{"x"}}
		for range 100 {
			k.order(o)
			time.Sleep(time.Second)
		}
		synctest.Wait()
		if tried := r.setFailing(false); tried > 4 {
			t.Errorf("tried %d times in 100 s", tried)
		}
		time.Sleep(lastRetry)
		synctest.Wait()
		if left := r.left(t); len(left) != 1 {
			t.Errorf("the node has %v", left)
		}
	})
}

func TestImageManagerDropsImagesEarlyOnANearlyFullDisk(t *testing.T) {
	r := &fakeImageStore{content: []digest.Digest{"old", "kept", "recent"}}
	withImageManager(t, r, func(k *imageManager) {
		k.order(&dispatchpb.ImageOrders{Keep: []string{"kept", "recent"}})
		time.Sleep(time.Minute)
		k.order(&dispatchpb.ImageOrders{Keep: []string{"kept"}})
		k.reclaim()
		for _, want := range [][]digest.Digest{{"kept", "recent"}, {"kept"}} {
			synctest.Wait()
			if left := r.left(t); !slices.Equal(left, want) {
				t.Errorf("%v remain, want %v", left, want)
			}
			time.Sleep(keepUnderPressure)
		}
	})
}
