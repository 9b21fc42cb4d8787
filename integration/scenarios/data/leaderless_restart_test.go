package data

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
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
		w1.Runtime.End(id, scenario.Exit(3))
		c.Eventually("the restart", func() bool { return slices.Contains(w1.Runtime.Running(), id) })

		time.Sleep(time.Second)
		c.Crash(w1) // loses the queue of reports
		c.Restart(w1)
		c.Heal(followers...)
		c.Eventually("the managers to record the restart", func() bool {
			s := c.Serving("web")
			return len(s) == 1 && s[0].GetId() == id && pod.Restarts(s[0].GetStatus()) == 1
		})
		w1.Runtime.End(id, scenario.Exit(3))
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
		home.Runtime.End(old.GetId(), scenario.Exit(1))
		time.Sleep(time.Minute)
		c.Heal(home)
		time.Sleep(time.Minute)
		if starts := home.Runtime.Count("Start", old.GetId()); starts != 1 || len(c.Serving("db")) != 1 {
			t.Errorf("the replaced task was started %d times and %d tasks serve, want 1 and 1", starts, len(c.Serving("db")))
		}
	})
}

// bootCutOff boots a node that cannot reach a manager, and returns how many containers it runs five minutes later.
func bootCutOff(c *cluster.Cluster, n *cluster.Node) int {
	m := c.Nodes["m1"]
	c.Isolate(m) // because Restart reconnects the node
	c.Restart(n)
	c.Isolate(n)
	c.Heal(m)
	time.Sleep(5 * time.Minute)
	return len(n.Runtime.Running())
}

// TestOldNodeStartsNoWriterAfterFailover covers a reboot and a crash, with and without restarts in place.
func TestOldNodeStartsNoWriterAfterFailover(t *testing.T) {
	for _, inPlace := range []string{"false", "true"} {
		for _, event := range []string{"reboot", "crash"} {
			t.Run(event+" in place "+inPlace, func(t *testing.T) {
				withStandby(t, 1, func(o standbyOperator) {
					old := o.Nodes["w1"]
					o.do("service update -q --restart-in-place=" + inPlace + " db")
					o.awaitRunningOn("db", "w1")
					o.awaitRound()
					task := o.Serving("db")[0].GetId()
					o.Isolate(old)
					if event == "reboot" {
						o.PowerOff(old)
					}
					o.failOver("w2", "first")
					if event == "reboot" {
						bootCutOff(o.Cluster, old)
					} else {
						old.Runtime.End(task, scenario.Exit(1))
						time.Sleep(5 * time.Minute)
					}
					if running := old.Runtime.Running(); len(running) > 0 {
						t.Errorf("the old node runs %v", running)
					}
					o.RunWithInput("w1", "", "node doctor", 1, "no writer starts until this node reaches a leader: volume data has a standby")
					o.Heal(old)
					time.Sleep(time.Minute)
					if starts := old.Runtime.Count("Start", task); starts != 1 {
						t.Errorf("the old task was started %d times", starts)
					}
				})
			})
		}
	}
}

func TestWriterWithStandbyStartsOnceLeaderIsBack(t *testing.T) {
	withStandby(t, 1, func(o standbyOperator) {
		w1 := o.Nodes["w1"]
		o.PowerOff(w1)
		if bootCutOff(o.Cluster, w1) != 0 {
			t.Error("the writer started without a leader")
		}
		o.Heal(w1)
		o.Within(time.Minute, "the writer", func() bool { return len(w1.Runtime.Running()) == 1 })
		o.awaitRunningOn("db", "w1")
	})
}

// TestWriterWithoutStandbyStartsWithoutLeader also covers the target of a failover, which has no standby of its own yet.
func TestWriterWithoutStandbyStartsWithoutLeader(t *testing.T) {
	for node, command := range map[string]string{"w1": "volume update --standby off data", "w2": "volume failover --yes data"} {
		t.Run(node, func(t *testing.T) {
			withStandby(t, 1, func(o standbyOperator) {
				o.do(command)
				o.awaitRunningOn("db", node)
				time.Sleep(10 * time.Second)
				o.PowerOff(o.Nodes[node])
				if running := bootCutOff(o.Cluster, o.Nodes[node]); running != 1 {
					t.Errorf("after %q, %s runs %d containers", command, node, running)
				}
			})
		})
	}
}

// TestChoiceFencesOldNodeOnceItReturns checks the limit of the rule: nothing notifies a node that is cut off.
func TestChoiceFencesOldNodeOnceItReturns(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		old := o.Nodes["w1"]
		o.createDB()
		o.PowerOff(old)
		time.Sleep(10 * time.Second)
		o.RunWithInput("m1", "", "volume choose --empty data", 0, "node w1 is down, and can still write to its copy of volume data")
		o.awaitRunningOn("db", "w2")
		if bootCutOff(o.Cluster, old) != 1 {
			t.Error("a writer without a standby did not start")
		}
		o.Heal(old)
		o.Within(time.Minute, "the old writer to stop", func() bool { return len(old.Runtime.Running()) == 0 })
		o.PowerOff(old)
		if bootCutOff(o.Cluster, old) != 0 || !o.hasRows("w1", "data") {
			t.Error("the superseded copy has a writer, or is gone")
		}
	})
}
