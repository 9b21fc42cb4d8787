package access

import (
	"context"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/lifecycle"
)

// TestNodeCanFetchOnlySecretsOfItsTasks checks that a node can fetch a secret only while one of its
// tasks uses it, and only that task's revision.
func TestNodeCanFetchOnlySecretsOfItsTasks(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		files := controlpb.NewFileServiceClient(c.Control())
		put := func(content string, noRoll bool) {
			t.Helper()
			_, err := files.UpdateFile(ctx, &controlpb.UpdateFileRequest{Kind: file.Secret, File: "key", Content: []byte(content), NoRoll: noRoll})
			if err != nil {
				t.Fatal(err)
			}
		}
		created, err := files.CreateFile(ctx, &controlpb.CreateFileRequest{Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "key"}, Content: []byte("one")})
		if err != nil {
			t.Fatal(err)
		}
		w1, w2 := c.Nodes["w1"], c.Nodes["w2"]
		expectSecret := func(n *cluster.Node, revision uint64, want string) {
			t.Helper()
			r, err := cluster.FetchFile(ctx, n, &dispatchpb.FetchFileRequest{FileId: created.GetFile().GetFile().GetId(), Revision: revision})
			if string(r.GetContent()) != want || want == "" && !errdefs.IsPermissionDenied(err) {
				t.Errorf("%s fetched %q for revision %d, %v; want %q", n.Name, r.GetContent(), revision, err, want)
			}
		}
		expectSecret(w1, 1, "")
		c.CreateService("web", 1, func(s *clusterpb.ServiceSpec) {
			s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.hostname==w1"}}
			s.Task.Containers[0].Files = []*clusterpb.FileReference{{Kind: file.Secret, Name: "key"}}
		})
		running := func(revision uint64) {
			t.Helper()
			c.Eventually("a task with the new secret", func() bool {
				serving := c.Serving("web")
				return len(serving) == 1 && serving[0].GetFiles()[0].GetRevision() == revision
			})
		}
		running(1)
		expectSecret(w1, 1, "one")
		expectSecret(w2, 1, "")
		expectSecret(w1, 2, "")

		// The existing task keeps its revision, and the next task gets the new one.
		put("two", true)
		first := c.Serving("web")[0]
		expectSecret(w1, 1, "one")
		expectSecret(w1, 2, "")
		w1.Runtime.End(first.GetId(), scenario.Exit(1))
		running(2)
		expectSecret(w1, 1, "")
		expectSecret(w1, 2, "two")

		// New content triggers a service update, which continues under a new leader.
		put("three", false)
		c.Crash(c.Leader())
		running(3)
		expectSecret(w1, 3, "three")
		c.Eventually("the previous task to stop", func() bool {
			for t := range c.State().TasksOf(first.GetServiceId()) {
				if t.GetFiles()[0].GetRevision() == 2 && !lifecycle.Ended(t.GetStatus().GetState()) {
					return false
				}
			}
			return true
		})
		expectSecret(w1, 2, "")
	})
}

// TestOnlyVolumeNodeCanFetchVolumeSecret checks that only the volume's node can fetch its secret, and
// only while a task there uses the volume.
func TestOnlyVolumeNodeCanFetchVolumeSecret(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		d := &scenario.Database{Cluster: c, Ctx: ctx}
		d.Muster(0, "s3cret", "secret create key -")
		d.Muster(0, "", "volume create --secret password=key -o type=cifs -o device=//nas/x share")
		d.Muster(0, "", "service create -q --constraint node.hostname==w1 --mount source=share,target=/srv nginx")
		key, _ := c.State().FileByName(file.Secret, "key")
		expectSecret := func(node, want string) {
			r, err := cluster.FetchFile(ctx, c.Nodes[node], &dispatchpb.FetchFileRequest{FileId: key.GetId()})
			if string(r.GetContent()) != want || want == "" && !errdefs.IsPermissionDenied(err) {
				t.Errorf("%s fetched %q, %v; want %q", node, r.GetContent(), err, want)
			}
		}
		expectSecret("w1", "s3cret")
		expectSecret("w2", "")
		d.Muster(0, "", "volume update --availability drain share")
		expectSecret("w1", "")
	})
}
