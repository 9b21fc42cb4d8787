package legacy_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/muster/muster/daemon/internal/legacy"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/pod"
)

// invoke calls a method of the old ControlService with a request in text format.
func invoke(ctx context.Context, conn grpc.ClientConnInterface, method, text string) (*dynamicpb.Message, error) {
	request, response := legacy.OldCall(method, text)
	return response, conn.Invoke(ctx, "/control.v1.ControlService/"+method, request, response)
}

func mustInvoke(ctx context.Context, c *cluster.Cluster, method, text string) *dynamicpb.Message {
	c.T().Helper()
	response, err := invoke(ctx, c.Control(), method, text)
	if err != nil {
		c.T().Fatalf("%s: %v", method, err)
	}
	return response
}

func muster(ctx context.Context, c *cluster.Cluster, line string) {
	c.T().Helper()
	if out := c.Nodes["m1"].Muster(ctx, strings.Fields(line)...); out.Status != 0 {
		c.T().Fatalf("%s: %+v", line, out)
	}
}

// update edits the spec of web as the old client sees it, in text format.
func update(ctx context.Context, c *cluster.Cluster, from, to string) error {
	c.T().Helper()
	seen := prototext.Format(legacy.Get(mustInvoke(ctx, c, "GetService", `service: "web"`), "service.spec").Message().Interface())
	if seen = strings.Join(strings.Fields(seen), " "); !strings.Contains(seen, from) {
		c.T().Fatalf("the old client sees no %s in %s", from, seen)
	}
	_, err := invoke(ctx, c.Control(), "UpdateService", fmt.Sprintf(`service: "web" no_resolve_image: true spec {%s}`, strings.Replace(seen, from, to, 1)))
	return err
}

func TestOldUpdateKeepsHiddenFields(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		c.CreateService("web", 1, func(s *clusterpb.ServiceSpec) {
			s.Priority, s.Task.ShmBytes, s.Task.Limits = 5, 1<<20, &clusterpb.Resources{MemoryBytes: 64 << 20, CpuShares: 512}
			s.Ports = []*clusterpb.Port{{Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS, Target: 80, Published: 8080, Allow: []string{"10.0.0.0/8"}}}
			main := pod.Main(s.GetTask())
			main.Env, main.NoNewPrivileges = []string{"NODE={{.Node.ID}}", "A=1"}, true
			s.Task.Containers = append(s.Task.Containers, &clusterpb.ContainerSpec{Name: "side", Role: clusterpb.ContainerSpec_ROLE_SIDECAR, Image: "side"})
		})
		want := proto.CloneOf(c.Service("web"))
		pod.Main(want.GetSpec().GetTask()).Env[1], want.Spec.Task.Limits.MemoryBytes, want.Restarts = `A={{"{{"}}2}}`, 0, 1
		for _, edit := range [][2]string{{"A=1", "A={{2}}"}, {"limits: { memory_bytes: 67108864 }", ""}, {"task: {", "task: { force_update: 1"}} {
			if err := update(ctx, c, edit[0], edit[1]); err != nil {
				t.Fatal(err)
			}
		}
		if err := update(ctx, c, "target: 80", "target: 81"); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "would drop settings of the ports") {
			t.Errorf("a change to a port with an allow list: %v", err)
		}
		got := c.Service("web")
		if diff := cmp.Diff([]any{want.GetSpec(), want.GetImages(), want.GetRestarts()}, []any{got.GetSpec(), got.GetImages(), got.GetRestarts()}, protocmp.Transform()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}

		muster(ctx, c, "node update --taint gpu:no-schedule w1")
		muster(ctx, c, "swarm update --max-snapshots 4")
		mustInvoke(ctx, c, "UpdateNode", `node: "w1" spec {labels {key: "a" value: "b"}}`)
		mustInvoke(ctx, c, "UpdateCluster", `spec {task_history_limit: 2}`)
		if n, _ := c.State().Node(c.Nodes["w1"].ID); len(n.GetSpec().GetTaints()) != 1 || n.GetSpec().GetLabels()["a"] != "b" {
			t.Errorf("the node has %v", n.GetSpec())
		}
		if s := c.State().Cluster().GetSpec(); s.GetMaxSnapshots() != 4 || s.GetTaskHistoryLimit() != 2 {
			t.Errorf("the cluster has %v", s)
		}
	})
}

func TestOldRoutesUseTheCurrentAPI(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1, w1 := c.T(), c.Nodes["m1"], c.Nodes["w1"]
		const create = `spec {name: "web" replicated {} task {container {image: "nginx"} placement {constraints: "node.labels.a==b"}}}`
		for range 2 { // a retry is applied once
			if _, err := invoke(call.WithRequestID(ctx, "once"), c.On(m1), "CreateService", create); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := invoke(ctx, c.On(m1), "CreateService", `spec {name: "a b"}`); !errdefs.IsInvalidArgument(err) {
			t.Errorf("an invalid spec: %v", err)
		}
		if _, err := invoke(ctx, c.On(m1), "RollbackService", `service: "web" version: 1`); !errdefs.IsConflict(err) || !strings.HasSuffix(err.Error(), ": conflict") {
			t.Errorf("a stale version: %v", err)
		}
		credentials, _ := w1.Credentials()
		asWorker, err := w1.Connect(m1, credentials)
		if err != nil {
			t.Fatal(err)
		}
		defer asWorker.Close()
		if _, err := invoke(ctx, asWorker, "RemoveService", `service: "web"`); !errdefs.IsPermissionDenied(err) {
			t.Errorf("service removal by a worker: %v", err)
		}

		mustInvoke(ctx, c, "ScaleService", fmt.Sprint(`service: "web" replicas: `, page.Most+1))
		c.Eventually("more than a page of tasks", func() bool { return len(c.Tasks("web")) == page.Most+1 })
		if n := legacy.Get(mustInvoke(ctx, c, "ListTasks", ""), "tasks").List().Len(); n != page.Most+1 {
			t.Errorf("the old client lists %d tasks", n)
		}
		mustInvoke(ctx, c, "RollbackService", `service: "web"`)
		if n := c.Service("web").GetSpec().GetReplicated().GetReplicas(); n != 0 {
			t.Errorf("the rollback of a scale left %d replicas", n)
		}
		if out := m1.Muster(ctx, "audit"); !strings.Contains(out.Out, "ScaleService") {
			t.Errorf("the audit log has %+v", out)
		}
	})
}

func TestUnknownMethodNamesTheVersions(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		request, response := legacy.OldCall("GetCluster", "")
		for _, n := range c.Nodes {
			for _, method := range []string{"/control.v1.ControlService/Other", "/control.v1.NodeService/Other", "/other.v9.Service/Method"} {
				err := c.On(n).Invoke(ctx, method, request, response)
				if !errdefs.IsNotImplemented(err) || !call.IsUnknownMethod(err) || !strings.Contains(err.Error(), "which is version test; the client is another version") {
					c.T().Errorf("%s on %s: %v", method, n.Name, err)
				}
			}
		}
	})
}
