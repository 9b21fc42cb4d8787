package docker

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// The leader and its followers cache their responses.
func TestEngineListsAreNeverStale(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, leader := c.T(), c.Leader()
		const tasks = `/tasks?filters={"service":["web"]}`
		steps := []struct{ command, path, want string }{
			{"network create front", "/services", "[]"},
			{"service create --name web --network front nginx", tasks, `"Name":"front"`},
			{"service update --label-add team=shop web", "/services", `"team":"shop"`},
			{"service scale web=2", "/services?status=1", `"RunningTasks":2`},
			{"network create back", `/tasks?filters={"node":["m1","m2","m3"]}`, `"Slot":2`},
			{"service update --network-add back web", tasks, `"Name":"back"`},
		}
		for _, step := range steps {
			scenario.RunOnM1(ctx, c, step.command)
			time.Sleep(time.Minute) // until no task changes
			for _, read := range steps {
				if step == steps[0] && read.path == tasks {
					continue // the service does not exist yet
				}
				direct, _ := io.ReadAll(scenario.DockerBody(ctx, t, leader, read.path))
				forwarded, _ := io.ReadAll(scenario.DockerBody(ctx, t, c.Others(leader)[0], read.path))
				if string(direct) != string(forwarded) || read == step && !strings.Contains(string(direct), step.want) {
					t.Errorf("%s after %q, leader and follower:\n%s\n%s", read.path, step.command, direct, forwarded)
				}
			}
		}

		c.Isolate(leader)
		r, err := scenario.EngineClient(ctx, leader).Get("http://docker/services")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusInternalServerError {
			t.Errorf("a leader without a quorum responded with %s", r.Status)
		}
	})
}

// The leader's in-process connection must reject every request that the leader's socket rejects.
func TestDirectReadsPassTheGate(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		t, leader := c.T(), c.Leader()
		for _, path := range []string{`/tasks?filters={"service":["a\u0000"]}`, `/services?filters={"name":["a\u0000"]}`} {
			var answers []string
			for _, n := range []*cluster.Node{leader, c.Others(leader)[0]} {
				r, err := scenario.EngineClient(ctx, n).Get("http://docker" + path)
				if err != nil {
					t.Fatal(err)
				}
				body, _ := io.ReadAll(r.Body)
				r.Body.Close()
				answers = append(answers, r.Status+string(body))
			}
			if answers[0] != answers[1] || !strings.HasPrefix(answers[0], "400") {
				t.Errorf("%s, leader and follower: %q", path, answers)
			}
		}

		user := call.AsPerson(ctx, "", "192.0.2.1:1")
		if cluster.LeaderReads(leader)(user) != nil || cluster.LeaderReads(c.Others(leader)[0])(ctx) != nil {
			t.Error("a user or a follower reads directly")
		}
		request, end := context.WithCancel(ctx)
		defer end()
		conn := cluster.LeaderReads(leader)(request)
		if conn == nil {
			t.Fatal("the leader does not read directly")
		}
		services := controlpb.NewServiceServiceClient(conn)
		if _, err := client.StateETag(ctx, services); err != nil {
			t.Error(err)
		}
		if _, err := client.StateETag(user, services); !errdefs.IsNotImplemented(err) {
			t.Errorf("a user's call on root's connection: %v", err)
		}
		if _, err := services.RemoveService(ctx, &controlpb.RemoveServiceRequest{Service: "web"}); !errdefs.IsNotImplemented(err) {
			t.Errorf("a write: %v", err)
		}
		end()
		if _, err := client.StateETag(ctx, services); !errdefs.IsCanceled(err) {
			t.Errorf("a call after the end of the request: %v", err)
		}
	})
}
