package images_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/worker/images"
)

// A new manager fetches copies of the cluster's images while its operator may be loading the same images.
func TestLoadDuringCopy(t *testing.T) {
	from := store(t, nil)
	client := dial(t, from)
	s := store(t, func(c *images.Config) { c.Fetcher = peerFetcher(client) })
	for i := range 8 {
		name, img := fmt.Sprint("web:", i), sample(t)
		dgst := load(t, from, name, img)
		var copying sync.WaitGroup
		copying.Go(func() {
			if err := images.ShelfOf(s).Copy(t.Context(), name+"@"+dgst, images.Source{Digest: digestOf(dgst), Addrs: []string{"a:1"}, Loaded: true}); err != nil {
				t.Error(err)
			}
		})
		load(t, s, name, img)
		copying.Wait()
	}
	if copies := slices.DeleteFunc(must(s.Held(t.Context())), image.Given); len(copies) > 0 {
		t.Errorf("%d loaded images count as copies: %v", len(copies), copies)
	}
}

// After a build, a node may fetch the image both as a replica and for a task.
func TestConcurrentTransfersUnpackEachLayerOnce(t *testing.T) {
	from, img := store(t, nil), sample(t)
	dgst := load(t, from, "web:1", img)
	s := newFragileStore(t, peerFetcher(dial(t, from)))
	source := images.Source{Digest: digestOf(dgst), Addrs: []string{"a:1"}, Loaded: true}
	var transfers sync.WaitGroup
	for _, user := range []string{"ann", "bob", "eve"} { // callers with different credentials share no transfer
		transfers.Go(func() {
			if _, err := s.Ensure(t.Context(), "web:1@"+dgst, source, login(user, "secret"), quiet); err != nil {
				t.Error(err)
			}
		})
	}
	if err := images.ShelfOf(s.Store).Copy(t.Context(), "web:1@"+dgst, source); err != nil {
		t.Error(err)
	}
	transfers.Wait()
	// containerd numbers its snapshots consecutively, including those that it discards.
	for _, dir := range must(os.ReadDir(filepath.Join(s.root, "io.containerd.snapshotter.v1.overlayfs/snapshots"))) {
		if n, layers := must(strconv.Atoi(dir.Name())), len(must(img.Layers())); n > layers {
			t.Errorf("found snapshot number %d, but the image has %d layers", n, layers)
		}
	}
}

// No registry has a built image, so the order names the node that built it.
func TestPrefetchOfABuiltImage(t *testing.T) {
	builder := store(t, nil)
	dgst := load(t, builder, "web:1", sample(t))
	s := store(t, func(c *images.Config) {
		c.Fetcher = peerFetcher(dial(t, builder))
		c.Log = slog.New(slog.NewTextHandler(t.Output(), nil)) // a failed prefetch is only logged
	})
	name := "web:1@" + dgst
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	running.Go(func() { _ = s.Run(ctx) })
	s.Order(&dispatchpb.ImageOrders{Keep: []string{dgst}, Prefetch: []*dispatchpb.ImagePrefetch{{
		Image: name, Pull: clusterpb.ContainerSpec_PULL_NEVER,
		Source: &dispatchpb.ImageSource{Digest: dgst, Addrs: []string{"a:1"}, Loaded: true},
	}}})
	select {
	case <-s.Changed():
	case <-ctx.Done():
		t.Fatal("the image did not arrive")
	}
	if _, err := s.Ensure(ctx, name, images.Source{Pull: clusterpb.ContainerSpec_PULL_NEVER}, "", quiet); err != nil {
		t.Errorf("a task without a source: %v", err)
	}
}

func TestTaskPullKeepsImageThatUserPulledByDigest(t *testing.T) {
	s, img, auth := store(t, nil), sample(t), login("ann", "secret")
	repository := startRegistry(t, img) + "/team/web"
	must(s.Pull(t.Context(), repository+"@"+must(img.Digest()).String(), auth, quiet))
	must(s.Ensure(t.Context(), repository+":1", images.Source{Pull: clusterpb.ContainerSpec_PULL_ALWAYS}, auth, quiet))
	if spare := must(images.ShelfOf(s).Spare(t.Context())); len(spare) > 0 {
		t.Errorf("automatic cleanup may remove %v", spare)
	}
}
