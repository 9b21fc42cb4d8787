package images_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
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

func TestTaskPullKeepsImageThatUserPulledByDigest(t *testing.T) {
	s, img, auth := store(t, nil), sample(t), login("ann", "secret")
	repository := startRegistry(t, img) + "/team/web"
	must(s.Pull(t.Context(), repository+"@"+must(img.Digest()).String(), auth, quiet))
	must(s.Ensure(t.Context(), repository+":1", images.Source{Pull: clusterpb.ContainerSpec_PULL_ALWAYS}, auth, quiet))
	if spare := must(images.ShelfOf(s).Spare(t.Context())); len(spare) > 0 {
		t.Errorf("automatic cleanup may remove %v", spare)
	}
}
