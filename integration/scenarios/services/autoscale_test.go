package services

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

// autoscaling is a cluster with the autoscaled service web.
type autoscaling struct {
	*cluster.Cluster
	ctx context.Context
}

func (c autoscaling) muster(line string) string {
	c.T().Helper()
	r := c.Leader().Muster(c.ctx, strings.Fields(line)...)
	if r.Status != 0 {
		c.T().Fatalf("muster %s: %+v", line, r)
	}
	return r.Out
}

func (c autoscaling) expectOutput(line, want string) {
	c.T().Helper()
	if got := c.muster(line); !strings.Contains(got, want) {
		c.T().Errorf("muster %s:\n%s\nwant %q", line, got, want)
	}
}

func (c autoscaling) awaitReplicas(n int) {
	c.T().Helper()
	c.Eventually(fmt.Sprint(n, " replicas"), func() bool {
		return int(spec.Replicas(c.Service("web").GetSpec())) == n && len(c.Serving("web")) == n
	})
}

func (c autoscaling) staysFor(d time.Duration) {
	c.T().Helper()
	before := c.Service("web")
	time.Sleep(d)
	if now := c.Service("web"); now.GetVersion() != before.GetVersion() {
		c.T().Fatalf("scaled within %v: %v", d, now.GetAutoscale())
	}
}

// connect gives each serving task n connections.
func (c autoscaling) connect(n int) {
	for _, t := range c.Serving("web") {
		c.Node(t.GetNodeId()).Kernel.SetConnections(netip.MustParseAddr(network.Answering(t.GetAttachments())[0]), n)
	}
}

// TestAutoscaleSurvivesLosingLeaders checks that a new leader does not shorten a scaling window, and that a
// connection during an election wakes a service that is scaled to zero.
func TestAutoscaleSurvivesLosingLeaders(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, all *cluster.Cluster) {
		c, worker := autoscaling{all, ctx}, all.Nodes["w1"]
		c.muster("service create -d --name web --limit-cpu 0.5 -p 8080:80 --constraint node.role==worker app:1")
		c.awaitReplicas(1)
		cluster.SetUsage(all, "web", cluster.Usage{Cores: 0.5})
		c.muster("service autoscale --min 0 --max 4 --cpu 50 --interval 2s --down-window 16s web")
		c.awaitReplicas(4)

		cluster.SetUsage(all, "web", cluster.Usage{})
		c.staysFor(6 * time.Second)
		leader := c.Leader()
		c.Crash(leader)
		c.staysFor(16 * time.Second)
		c.Restart(leader)
		c.awaitReplicas(0)
		c.staysFor(5 * time.Second)

		c.Crash(c.Leader())
		c.Eventually("the connection to be reported to a manager", func() bool {
			held, err := cluster.Knock(ctx, worker, 8080)
			return held && err == nil || len(c.Serving("web")) > 0
		})
		c.awaitReplicas(1)
		for _, reason := range []string{
			"cpu at 100% (target 50%) calls for 2", "cpu at 100% (target 50%) calls for 4", "it gets no connections", "a connection is waiting on node w1",
		} {
			c.expectOutput("events --since 1h --until 0s --filter event=autoscale", reason)
		}
	})
}

// TestAutoscaleTargets scales by memory, connections and a query, each in turn.
func TestAutoscaleTargets(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, all *cluster.Cluster) {
		c := autoscaling{all, ctx}
		c.muster("service create -d --name web --reserve-memory 100m -p 8080:80 app:1")
		c.awaitReplicas(1)
		cluster.SetUsage(all, c.Serving("web")[0].GetId(), cluster.Usage{MemoryBytes: 150 << 20})
		c.muster("service autoscale --max 9 --memory 50 --interval 1s --down-window 2s web")
		c.awaitReplicas(3)
		index := c.State().Index
		c.staysFor(5 * time.Second)
		if n := c.State().Index - index; n > 0 {
			t.Errorf("%d raft entries were written without a scaling decision, want 0", n)
		}

		c.connect(20)
		c.muster("service autoscale --min 0 --memory 0 --connections 10 web")
		c.awaitReplicas(6)
		c.connect(1)
		c.awaitReplicas(1)
		c.staysFor(5 * time.Second)
		c.connect(0)
		c.awaitReplicas(0)

		var jobs atomic.Int64
		jobs.Store(25)
		port, addr, err := cluster.Listen(c.Nodes["w1"], 9090)
		if err != nil {
			t.Fatal(err)
		}
		prometheus := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, `{"status":"success","data":{"resultType":"scalar","result":[0,"%d"]}}`, jobs.Load())
		})}
		go func() { _ = prometheus.Serve(port) }()
		defer prometheus.Close()
		c.muster("service autoscale --metric jobs --metric-target 10 --metric-server http://" + addr + " web")
		c.awaitReplicas(3)
		jobs.Store(-1)
		c.staysFor(5 * time.Second)
		c.expectOutput("service autoscale web", `metric unknown: the query returned "-1"`)
		c.expectOutput("events --since 1h --until 0s --filter event=autoscale", "autoscale: unmeasured")
		jobs.Store(0)
		c.awaitReplicas(0)

		c.muster("service pause --to-zero web")
		jobs.Store(15)
		c.staysFor(5 * time.Second)
		if held, _ := cluster.Knock(ctx, c.Nodes["w1"], 8080); held {
			t.Error("a connection to a paused service was held open")
		}
		c.muster("service resume -d web")
		c.awaitReplicas(2)
	})
}
