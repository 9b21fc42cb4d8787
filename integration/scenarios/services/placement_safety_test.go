package services

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

// runningTasks lists the tasks of web that should run.
const runningTasks = "service ps web --filter desired-state=running --format {{.Image}}@{{.Node}}"

func TestScaleDownAfterFailedUpdateKeepsAGoodReplica(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		c.Script("v2", executortest.Behaviour{ExitAfter: 12 * time.Second, Exit: scenario.Exit(1)})
		o.Run(m1, "service create -q --name web --replicas 3 v1", 0, "")
		o.Run(m1, "service update -q --update-monitor 15s --image v2 web", 4, "")
		c.Within(time.Minute, "the new version to be between two crashes", func() bool {
			return strings.Contains(o.RunWithInput("m1", "", "service ls --format {{.Replicas}}", 0, ""), "3/3")
		})
		o.Run(m1, "service scale -d web=1", 0, "")
		time.Sleep(time.Minute)
		o.RunWithInput("m1", "", runningTasks, 0, `^v1\S*@w\d\n$`)
	})
}

func TestUpdateAvoidsAClosedTunnel(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		silent := &finding.Error{Cause: whypb.Cause_CAUSE_TUNNEL_CLOSED, Evidence: finding.Harm, Text: "w1 is silent", PeerID: c.Nodes["w1"].ID}
		m1.Fault.Store(silent)
		c.Nodes["w2"].Fault.Store(silent)
		o.AwaitFindings("tunnel-closed:w1")
		o.Run(m1, "service create -q --name web -p 8080:80 v1", 0, "")
		o.Run(m1, "service explain web", 0, "ranks below w2: its tunnel is closed")
		o.Run(m1, "service update -q --update-order start-first --image v2 web", 0, "")
		o.RunWithInput("m1", "", runningTasks, 0, `^v2\S*@w2\n$`)

		o.Run(m1, "service update -d --update-order stop-first --constraint-add node.hostname==w1 web", 0, "")
		time.Sleep(time.Minute)
		o.Run(m1, runningTasks, 0, "@w2")
		o.Run(m1, "service ps --no-trunc web", 0, "the tunnel of node w1 is closed")
		m1.Fault.Store(nil)
		c.Nodes["w2"].Fault.Store(nil)
		time.Sleep(time.Minute)
		o.RunWithInput("m1", "", runningTasks, 0, `^v2\S*@w1\n$`)
	})
}

func TestWorkloadThatFitsNowhereGetsAWarning(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		scenario.Operator{Cluster: c}.Run(c.Nodes["m1"], "service create -d --name web --constraint node.labels.zone==typo v1", 0, "")
		workload := proto.CloneOf(c.Service("web").GetSpec())
		workload.Name, workload.Labels = "kube_api", map[string]string{kubename.OwnerLabel: "deployments/api"}
		kube := kubepb.NewKubeServiceClient(c.Control())
		read, err := kube.AuthorizeRead(ctx, &kubepb.AuthorizeRequest{})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := kube.WriteDocuments(ctx, &kubepb.WriteDocumentsRequest{
			Stack: "kube", Index: read.GetIndex(), Put: []*clusterpb.Document{{Resource: "namespaces", Name: "kube", Content: []byte("{}")}},
			Objects: &clusterpb.ObjectSet{Services: []*clusterpb.DeclaredService{{Spec: workload}}},
		})
		if err != nil || !strings.Contains(strings.Join(resp.GetWarnings(), " "), "node.labels.zone==typo is not met") {
			t.Errorf("got the warnings %q and the error %v", resp.GetWarnings(), err)
		}
	})
}
