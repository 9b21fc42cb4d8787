package services

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// TestImageUsers checks the query that a node sends to the managers before it removes an image. The query returns the
// objects that use the image. The query also works for images that no node has reported, and right after a daemon
// starts. If no manager responds, the query fails.
func TestImageUsers(t *testing.T) {
	const old, now = "docker.io/library/old:1", "docker.io/library/now:1"
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		w1 := c.Nodes["w1"]
		for i := range 7 {
			c.CreateService(fmt.Sprint("web", i), 1, func(s *clusterpb.ServiceSpec) { s.Task.Containers[0].Image = "old:1" })
		}
		c.UpdateService("web3", func(s *clusterpb.ServiceSpec) { s.Task.Containers[0].Image = "now:1" })
		content := func(i int) string {
			svc := c.Service(fmt.Sprint("web", i))
			_, digest, _ := strings.Cut(svc.GetImages()[0].GetPinned(), "@")
			return digest
		}
		query := func(n *cluster.Node, digest string, names ...string) (*dispatchpb.FindImageUsersResponse, error) {
			return cluster.ImageUsers(ctx, n, &dispatchpb.FindImageUsersRequest{Names: names, Digest: digest})
		}
		// The history of web3 also references the old image.
		for _, n := range append(c.Managers(), w1) {
			if r, err := query(n, content(0), old); err != nil || !slices.Equal(r.GetServices(), []string{"web0", "web1", "web2", "web3", "web4"}) || r.GetMore() != 2 {
				t.Errorf("%s got %v, %v; want web0 to web4 and 2 more", n.Name, r, err)
			}
		}
		if r, err := query(w1, content(3), now); err != nil || !slices.Equal(r.GetServices(), []string{"web3"}) {
			t.Errorf("w1 got %v, %v; want web3", r, err)
		}
		c.Crash(w1)
		c.Restart(w1)
		if r, err := query(w1, content(3), now); err != nil || len(r.GetServices()) != 1 {
			t.Errorf("right after a restart, w1 got %v, %v; want one service", r, err)
		}
		for name, r := range map[string]*dispatchpb.FindImageUsersRequest{
			"name": {Names: []string{""}}, "long name": {Names: []string{strings.Repeat("x", 513)}},
			"names": {Names: slices.Repeat([]string{"x"}, 1001)}, "digest": {Digest: "sha256:x"},
		} {
			if _, err := cluster.ImageUsers(ctx, w1, r); !errdefs.IsInvalidArgument(err) {
				t.Errorf("invalid %s: %v, want invalid argument", name, err)
			}
		}
		c.Isolate(w1)
		if r, err := query(w1, content(3), now); !errdefs.IsUnavailable(err) {
			t.Errorf("while partitioned, w1 got %v, %v; want unavailable", r, err)
		}
		c.Heal(w1)
		if r, err := query(c.Nodes["i1"], content(3), now); err != nil || len(r.GetServices()) != 0 {
			t.Errorf("a node outside any cluster got %v, %v; want no services", r, err)
		}
	})
}
