package services

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// nodesOfReplicas returns the number of nodes that run a serving task of the service.
func nodesOfReplicas(c *cluster.Cluster, service string) int {
	nodes := make(map[string]bool)
	for _, t := range c.Serving(service) {
		nodes[t.GetNodeId()] = true
	}
	return len(nodes)
}

func TestReplicasAreSpreadAfterAColdStart(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		scenario.Operator{Cluster: c}.AwaitSessions(time.Minute, "w1", "w2", "w3")
		c.CreateService("web", 3)
		c.Eventually("three tasks", func() bool { return nodesOfReplicas(c, "web") == 3 })
		for _, name := range []string{"w1", "w2", "w3", "m1"} {
			_ = c.Nodes[name].ShutDown(15 * time.Second) // the last tasks have no node to move to
		}
		for _, name := range []string{"m1", "w1", "w2", "w3"} {
			c.Restart(c.Nodes[name])
			time.Sleep(4 * time.Second)
		}
		c.Eventually("a task on each of three nodes", func() bool { return nodesOfReplicas(c, "web") == 3 })
	})
}

// The hosts are managers, stop at the same moment, and boot at different speeds.
func TestReplicasAreSpreadAfterAllHostsStopTogether(t *testing.T) {
	for name, stop := range map[string]func(*cluster.Cluster, *cluster.Node){
		"shutdown":  func(_ *cluster.Cluster, n *cluster.Node) { _ = n.ShutDown(30 * time.Second) },
		"power cut": (*cluster.Cluster).PowerOff,
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 3, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
				scenario.Operator{Cluster: c}.AwaitSessions(time.Minute, "m1", "m2", "m3")
				c.CreateService("web", 3)
				c.Eventually("three tasks", func() bool { return nodesOfReplicas(c, "web") == 3 })
				var stopping sync.WaitGroup
				for _, n := range c.Nodes {
					stopping.Go(func() { stop(c, n) })
				}
				stopping.Wait()
				time.Sleep(5 * time.Minute)
				for _, name := range []string{"m2", "m3", "m1"} {
					c.Restart(c.Nodes[name])
					time.Sleep(15 * time.Second)
				}
				c.Eventually("a task on each node", func() bool { return nodesOfReplicas(c, "web") == 3 })

				dead := c.Others(c.Leader())[0]
				c.PowerOff(dead)
				c.Within(5*time.Second, "the replacement", func() bool { return nodesOfReplicas(c, "web") == 2 && len(c.Serving("web")) == 3 })
			})
		})
	}
}

func TestReplicasOnOneNodeAreReportedOrRebalanced(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, w2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w2"]
		o.AwaitSessions(time.Minute, "w1", "w2")
		const create = "service create -q --replicas 2 --constraint node.role==worker "
		o.Run(m1, create+"--name bad --label muster.rebalance=yes nginx", 2, "use auto or off")
		o.Run(m1, create+"--name manual nginx", 0, "")
		o.Run(m1, create+"--name auto --label muster.rebalance=auto nginx", 0, "")
		c.PowerOff(w2)
		time.Sleep(time.Minute)
		o.Run(m1, create+"--name files --mount type=bind,src=/srv/files,dst=/d nginx", 0, "")
		c.Restart(w2)
		time.Sleep(45 * time.Second)
		o.KeepFindings(time.Minute, "")
		time.Sleep(30 * time.Second)
		o.AwaitFindings("replicas-on-one-node:manual")
		o.Run(m1, "findings", 0, "muster service rebalance manual")
		o.Run(m1, "service rebalance manual", 0, "1 of 1 tasks moved")
		o.AwaitFindings("")
		if auto, files := nodesOfReplicas(c, "auto"), nodesOfReplicas(c, "files"); auto != 2 || files != 1 {
			t.Errorf("auto runs on %d nodes and files on %d, want 2 and 1", auto, files)
		}
	})
}

func TestUpdateOfAServiceThatRepelsItself(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		o.AwaitSessions(time.Minute, "w1", "w2")
		o.Run(m1, "service create -q --name web --replicas 2 --constraint node.role==worker --affinity service!=web,required nginx", 0, "")
		for _, order := range []string{"start-first", "stop-first"} {
			o.Run(m1, "service update -q --timeout 2m --force --update-order "+order+" web", 0, "")
			if got := nodesOfReplicas(c, "web"); got != 2 {
				t.Errorf("%s: web runs on %d nodes, want 2", order, got)
			}
		}
		// No task stops for a replacement that another rule keeps from every node.
		o.Run(m1, "service update -d --affinity-add service==absent,required web", 0, "names absent: new tasks will wait")
		time.Sleep(30 * time.Second)
		o.Run(m1, "service explain web", 0, "the required affinity to service absent")
		if got := len(c.Serving("web")); got != 2 {
			t.Errorf("%d tasks serve, want 2", got)
		}
	})
}

func TestSSHLabelFollowsTheAddress(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(_ context.Context, c *cluster.Cluster) {
		o, m3 := scenario.Operator{Cluster: c}, c.Nodes["m3"]
		old := netip.MustParseAddrPort(m3.ControlAddr()).Addr()
		o.Run(c.Nodes["m1"], "node update --label-add muster.ssh=admin/"+old.String()+":2222 m3", 0, "")
		m3.Readdress(scenario.Elsewhere)
		c.Eventually("the label to have the new address", func() bool {
			n, _ := c.State().Node(m3.ID)
			return n.GetSpec().GetLabels()["muster.ssh"] == "admin/"+scenario.Elsewhere.String()+":2222"
		})
	})
}

func TestAffinityToAMissingServiceIsAWarning(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(_ context.Context, c *cluster.Cluster) {
		scenario.Operator{Cluster: c}.Run(c.Nodes["m1"], "service create -d --name web --affinity service!=bd,required nginx", 0, "names bd: it has no effect")
	})
}
