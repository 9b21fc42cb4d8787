package nodes

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// TestLoopbackCluster checks that a loopback cluster works on its single node, rejects other nodes,
// and accepts them after an address change.
func TestLoopbackCluster(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 2}, func(_ context.Context, c *cluster.Cluster) {
		t, first, second := c.T(), c.Nodes["i1"], c.Nodes["i2"]
		for flags, advertised := range map[string]string{
			"--advertise-addr 127.0.0.1":                       "127.0.0.1:2377",
			"--advertise-addr ::1":                             "[::1]:2377",
			"--advertise-addr lo":                              "127.0.0.1:2377",
			"--advertise-addr localhost:2400":                  "127.0.0.1:2400",
			"--listen-addr 127.0.0.1":                          "127.0.0.1:2377",
			"--advertise-addr eth0 --data-path-addr 127.0.0.1": first.ControlAddr(),
		} {
			scenario.CheckCommand(t, first, "swarm init "+flags, true, " "+advertised+"\n")
			scenario.CheckCommand(t, first, "node ls --format {{.Hostname}}={{.Status}}", true, "i1=Ready")
			scenario.CheckCommand(t, first, "service create --name web v1", true, "")
			scenario.CheckCommand(t, first, "swarm leave --force", true, "")
		}

		scenario.CheckCommand(t, first, "swarm init --advertise-addr 127.0.0.1", true, "muster swarm move")
		join := "swarm join --token " + scenario.CheckCommand(t, first, "swarm join-token -q worker", true, "") + " " + first.ControlAddr()
		scenario.CheckCommand(t, second, join, false, "loopback address 127.0.0.1")
		scenario.CheckCommand(t, first, "node ls --format {{.Hostname}},", true, "i1,")
		scenario.CheckCommand(t, first, "swarm move --advertise-addr eth0", true, "")
		scenario.CheckCommand(t, second, join+" --advertise-addr 127.0.0.1", false, "loopback")
		scenario.CheckCommand(t, second, join, true, "")
		scenario.CheckCommand(t, second, "swarm move --advertise-addr lo", false, "loopback")
		if got := strings.Fields(scenario.CheckCommand(t, first, "node ls --format {{.Status}}", true, "")); !slices.Equal(got, []string{"Ready", "Ready"}) {
			t.Errorf("node statuses = %v, want two Ready", got)
		}
		scenario.CheckCommand(t, second, "swarm leave", true, "")
		scenario.CheckCommand(t, first, "swarm leave --force", true, "")
	})
}

// TestLoopbackClusterThroughTheEngineAPI uses the request that Docker's client sends.
func TestLoopbackClusterThroughTheEngineAPI(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, i1 := c.T(), c.Nodes["i1"]
		client := http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(context.Context, string, string) (net.Conn, error) { return cluster.DialDocker(ctx, i1) },
		}}
		r, err := client.Post("http://docker/swarm/init", "application/json", strings.NewReader(`{"AdvertiseAddr": "127.0.0.1", "ListenAddr": "0.0.0.0:2377"}`))
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		var nodes []swarm.Node
		scenario.DockerGet(ctx, t, i1, "/nodes")(&nodes)
		// Docker's client prints the join command with the manager's address.
		if len(nodes) != 1 || nodes[0].Status.State != swarm.NodeStateReady || nodes[0].ManagerStatus.Addr != "127.0.0.1:2377" {
			t.Errorf("init returned %s and the nodes are %+v, want one ready manager at 127.0.0.1:2377", r.Status, nodes)
		}
		scenario.CheckCommand(t, i1, "swarm leave --force", true, "")
	})
}

// TestInitAndJoinFailWithoutRegistration checks that init and join report the cause and leave no
// state behind.
func TestInitAndJoinFailWithoutRegistration(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		t, i1, m1 := c.T(), c.Nodes["i1"], c.Nodes["m1"]
		scenario.CheckCommand(t, i1, "swarm init --advertise-addr eth0 --listen-addr 127.0.0.1", false, "connection refused")
		scenario.CheckCommand(t, i1, "info --format {{.Swarm.LocalNodeState}}", true, "inactive")

		i1.DataAddr = m1.ControlAddr()[:strings.IndexByte(m1.ControlAddr(), ':')]
		for _, token := range []string{c.Tokens.Worker, c.Tokens.Manager} {
			scenario.CheckCommand(t, i1, "swarm join --token "+token+" "+m1.ControlAddr(), false, "(m1) already uses it")
			scenario.CheckCommand(t, i1, "info --format {{.Swarm.LocalNodeState}}", true, "inactive")
			if got := scenario.CheckCommand(t, m1, "node ls -q", true, ""); got != m1.ID {
				t.Errorf("node ls -q = %q, want only m1", got)
			}
		}
	})
}

func TestJoinWaitsForAnElection(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		for _, n := range c.Others(c.Nodes["m1"]) {
			c.Isolate(n)
		}
		time.Sleep(2 * time.Second)
		time.AfterFunc(12*time.Second, func() { c.Heal() })
		if err := c.Nodes["i1"].Join(ctx, &nodepb.JoinClusterRequest{Token: c.Tokens.Worker}); err != nil {
			c.T().Error(err)
		}
	})
}
