package worker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// store is an image store that can be unavailable.
type store struct {
	mu      sync.Mutex
	away    bool
	hang    atomic.Bool // calls block
	names   []string
	changed wait.Signal
	orders  []*dispatchpb.ImageOrders
}

func (s *store) Order(o *dispatchpb.ImageOrders) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.orders = append(s.orders, o)
}

func (s *store) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func (s *store) Held(ctx context.Context) (list []*clusterpb.NodeImage, err error) {
	if s.hang.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.away {
		return nil, errdefs.ErrUnavailable
	}
	for _, name := range s.names {
		list = append(list, &clusterpb.NodeImage{Name: name})
	}
	return list, nil
}

func (s *store) Changed() <-chan struct{} { return s.changed }

// set changes the store's availability and images. If notify is true, it signals the change.
func (s *store) set(away, notify bool, names ...string) {
	s.mu.Lock()
	s.away, s.names = away, names
	s.mu.Unlock()
	if notify {
		s.changed.Notify()
	}
}

// TestImageReporter checks the image reports that a node sends to the managers.
func TestImageReporter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		images := &store{changed: wait.NewSignal()}
		notifications := 0
		r := &imageReporter{images: images, log: slog.New(slog.DiscardHandler), changed: func() { notifications++ }}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = r.run(ctx) })
		defer wg.Wait()
		defer cancel()
		wants := func(stage string, want ...string) {
			t.Helper()
			synctest.Wait()
			report := r.take()
			if (report == nil) != (want == nil) || imageNames(report) != imageNames(&dispatchpb.ReportImages{Images: of(want)}) {
				t.Errorf("%s: reported %q, want %q", stage, imageNames(report), want)
			}
		}

		images.set(false, false, "web")
		if got := r.atRegistration(ctx); len(got) != 1 || got[0].GetName() != "web" {
			t.Errorf("registers with %v, want web", got)
		}
		time.Sleep(time.Minute)
		wants("nothing changed")
		images.set(false, true, "web", "db")
		wants("an image was added", "web", "db")
		wants("already reported")

		images.set(true, true)
		wants("the runtime restarts")
		images.set(false, false, "web")
		time.Sleep(imagesTimeout)
		wants("the runtime is back", "web")

		images.set(true, false)
		if got := r.atRegistration(ctx); len(got) != 1 || got[0].GetName() != "web" {
			t.Errorf("registers with %v while the runtime is unavailable, want the last known images", got)
		}
		images.hang.Store(true)
		start := time.Now()
		if got := r.atRegistration(ctx); len(got) != 1 || time.Since(start) > time.Second {
			t.Errorf("registers with %v after %s while the runtime hangs", got, time.Since(start))
		}
		images.hang.Store(false)
		images.set(false, false, "db")
		time.Sleep(imagesTimeout)
		wants("the runtime recovers after the node registered", "db")
		if notifications != 3 {
			t.Errorf("the session was woken %d times, want 3", notifications)
		}
	})
}

// TestNoImageStore checks that the image store is optional.
func TestNoImageStore(t *testing.T) {
	r := &imageReporter{log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got, err := r.atRegistration(ctx), r.run(ctx); len(got) != 0 || err != nil || r.take() != nil {
		t.Errorf("registers with %v, run = %v", got, err)
	}
}

func of(list []string) (images []*clusterpb.NodeImage) {
	for _, name := range list {
		images = append(images, &clusterpb.NodeImage{Name: name})
	}
	return images
}

func imageNames(r *dispatchpb.ReportImages) (all string) {
	for _, img := range r.GetImages() {
		all += img.GetName() + " "
	}
	return all
}

// TestImageOrders checks that orders reach the store unchanged and that nil orders are ignored.
func TestImageOrders(t *testing.T) {
	images := &store{}
	r := &imageReporter{images: images}
	o := &dispatchpb.ImageOrders{Keep: []string{"sha256:1"}}
	r.order(nil)
	r.order(o)
	if len(images.orders) != 1 || images.orders[0] != o {
		t.Errorf("orders %v", images.orders)
	}
	(&imageReporter{}).order(o) // a node without a store
}

// lateStore returns a list without sizes when its time is up, as the real store does.
type lateStore struct{ Images }

func (lateStore) Held(ctx context.Context) ([]*clusterpb.NodeImage, error) {
	<-ctx.Done()
	return []*clusterpb.NodeImage{{Name: "web"}}, nil
}

func TestIncompleteImageListIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &imageReporter{images: lateStore{}, log: slog.New(slog.DiscardHandler)}
		if list, due := r.atRegistration(t.Context()), r.takeDue(); len(list) != 1 || !due {
			t.Errorf("registered with %v, and will list again: %t; want the image, and true", list, due)
		}
	})
}
