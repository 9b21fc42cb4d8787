package integration_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// TestCrashJustAfterQuorumIsLost crashes a container while the node still has a session with the former leader.
func TestCrashJustAfterQuorumIsLost(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		c.Eventually("a task", func() bool { return len(c.Serving("web")) == 1 })
		time.Sleep(time.Minute)
		w1, id, followers := c.Nodes["w1"], c.Serving("web")[0].GetId(), c.Others(c.Leader())
		for _, m := range followers {
			c.Isolate(m)
		}
		w1.Runtime.End(id, exit(3))
		c.Eventually("the restart", func() bool { return slices.Contains(w1.Runtime.Running(), id) })

		time.Sleep(time.Second)
		c.Crash(w1) // loses the queue of reports
		c.Restart(w1)
		c.Heal(followers...)
		c.Eventually("the managers to record the restart", func() bool {
			s := c.Serving("web")
			return len(s) == 1 && s[0].GetId() == id && pod.Restarts(s[0].GetStatus()) == 1
		})
		w1.Runtime.End(id, exit(3))
		c.Eventually("a new task, now that there is a leader", func() bool {
			s := c.Serving("web")
			return len(s) == 1 && s[0].GetId() != id
		})
	})
}

// TestReplacedWriterIsNotRestarted crashes a task with an NFS volume on a partitioned node.
func TestReplacedWriterIsNotRestarted(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("db", 1, func(s *clusterpb.ServiceSpec) {
			export := &clusterpb.VolumeSpec{Name: "data", Options: map[string]string{"type": "nfs", "device": "files:/db"}}
			s.Task.Restart = &clusterpb.RestartPolicy{InPlace: true}
			pod.Main(s.GetTask()).Mounts = []*clusterpb.Mount{{Target: "/data", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: export}}}}
		})
		c.Eventually("a task", func() bool { return len(c.Serving("db")) == 1 })
		old := c.Serving("db")[0]
		home := c.Node(old.GetNodeId())
		c.Isolate(home)
		home.Runtime.End(old.GetId(), exit(1))
		time.Sleep(time.Minute)
		c.Heal(home)
		time.Sleep(time.Minute)
		if starts := home.Runtime.Count("Start", old.GetId()); starts != 1 || len(c.Serving("db")) != 1 {
			t.Errorf("the replaced task was started %d times and %d tasks serve, want 1 and 1", starts, len(c.Serving("db")))
		}
	})
}
