package access

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/ingress"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/api/jointokens"
	capb "github.com/muster/muster/proto/ca/v1"
	"github.com/muster/muster/proto/jointoken"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func createJoinToken(c *cluster.Cluster, options string) string {
	c.T().Helper()
	return scenario.CheckCommand(c.T(), c.Nodes["m1"], "swarm join-token create -q "+options, true, "MSTR-1-")
}

func expectJoin(c *cluster.Cluster, name, token string, succeeds bool, want string) {
	c.T().Helper()
	scenario.CheckCommand(c.T(), c.Nodes[name], "swarm join --token "+token+" "+c.Nodes["m1"].ControlAddr(), succeeds, want)
}

func expectTokenStatuses(c *cluster.Cluster, want string) {
	c.T().Helper()
	out := scenario.CheckCommand(c.T(), c.Nodes["m1"], "swarm join-token ls --format {{.Status}}", true, "")
	if got := strings.Join(strings.Fields(out), " "); got != want {
		c.T().Errorf("the tokens are %q, want %q", got, want)
	}
}

func secretOfJoinToken(t *testing.T, token string) string {
	t.Helper()
	parsed, err := jointoken.Parse(token)
	if err != nil {
		t.Fatal(err)
	}
	return parsed.Secret
}

func TestJoinTokenRace(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		t, token := c.T(), createJoinToken(c, "--once --label zone=a worker")
		var wg sync.WaitGroup
		var errs [2]error
		racers := []*cluster.Node{c.Nodes["i1"], c.Nodes["i2"]}
		for i, through := range []string{"m2", "m3"} {
			request := &nodepb.JoinClusterRequest{Token: token, RemoteAddr: c.Nodes[through].ControlAddr(), Availability: scenario.Drain}
			wg.Go(func() { errs[i] = racers[i].Join(ctx, request) })
		}
		wg.Wait()
		winner := 0
		if errs[0] != nil {
			winner = 1
		}
		if errs[winner] != nil || !strings.Contains(fmt.Sprint(errs[1-winner]), "already used") {
			t.Fatalf("the joins returned %v, want one success and one rejection", errs)
		}
		if n, _ := c.State().Node(racers[winner].ID); n.GetSpec().GetLabels()["zone"] != "a" {
			t.Errorf("the node lacks the token's label: %v", n.GetSpec())
		}
		if err := racers[winner].Leave(ctx, false); err != nil {
			t.Fatal(err)
		}
		expectJoin(c, racers[winner].Name, token, false, "already used")

		secret, log := secretOfJoinToken(t, token), auditFiles(c, c.Nodes["m1"])
		if strings.Contains(log+c.State().Secrets().String(), secret) {
			t.Error("the audit log or the state contains the secret")
		}
		if !strings.Contains(log, jointokens.ID(secret)) || !strings.Contains(log, `"use"`) {
			t.Errorf("the audit log does not record the token's use: %s", log)
		}
	})
}

// TestJoinTokenAfterLostResponse requests a certificate twice with one key, and never connects.
func TestJoinTokenAfterLostResponse(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1, token := c.T(), c.Nodes["m1"], createJoinToken(c, "--once --label zone=a worker")
		conn, err := c.Nodes["i1"].Connect(m1, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, csr, err := mtls.NewRequest()
		if err != nil {
			t.Fatal(err)
		}
		var resp *capb.IssueNodeCertificateResponse
		for range 2 {
			request := &capb.IssueNodeCertificateRequest{CsrPem: csr, Token: secretOfJoinToken(t, token)}
			if resp, err = capb.NewCAServiceClient(conn).IssueNodeCertificate(ctx, request); err != nil {
				t.Fatal(err)
			}
		}
		if n, _ := c.State().Node(resp.GetNodeId()); n.GetSpec().GetLabels()["zone"] != "a" {
			t.Errorf("the node was created without the token's label: %v", n)
		}
		expectTokenStatuses(c, "joining")
		remedy := "node rm --force " + resp.GetNodeId()
		expectJoin(c, "i1", token, false, remedy)
		scenario.CheckCommand(t, m1, remedy, true, "")
		expectJoin(c, "i1", token, true, "as a worker")
		expectTokenStatuses(c, "used")
	})
}

func TestJoinTokenLifetime(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 3}, func(_ context.Context, c *cluster.Cluster) {
		t, m1 := c.T(), c.Nodes["m1"]
		for options, want := range map[string]string{"--label !=a worker": "label", "--ttl -1h worker": "--ttl", "boss": "worker or manager"} {
			scenario.CheckCommand(t, m1, "swarm join-token create "+options, false, want)
		}
		scenario.CheckCommand(t, m1, "swarm join-token --rotate create worker", false, "put the options after")
		short, lasting := createJoinToken(c, "--ttl 1m worker"), createJoinToken(c, "--ttl 0s worker")
		revoked, rotated := createJoinToken(c, "--once worker"), createJoinToken(c, "--once manager")
		time.Sleep(time.Minute)
		expectTokenStatuses(c, "expired reusable single-use single-use")
		expectJoin(c, "i1", short, false, "expired at")

		scenario.CheckCommand(t, m1, "swarm join-token revoke "+revoked, true, "")
		expectJoin(c, "i1", revoked, false, "revoked")
		scenario.CheckCommand(t, m1, "swarm join-token --rotate manager", true, "")
		expectJoin(c, "i1", rotated, false, "rotated")

		expectJoin(c, "i1", lasting, true, "as a worker")
		expectJoin(c, "i2", lasting, true, "as a worker")
		expectJoin(c, "i3", c.Tokens.Worker, true, "as a worker")
		scenario.CheckCommand(t, m1, "swarm ca --rotate --quiet", true, "")
		expectTokenStatuses(c, "")
	})
}

// TestJoinTokenAfterFailedJoin checks that a join that fails after it got its certificate does not spend the token.
func TestJoinTokenAfterFailedJoin(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 2}, func(_ context.Context, c *cluster.Cluster) {
		token := createJoinToken(c, "--once worker")
		c.Nodes["i1"].Near(ingress.Nearby{Prefix: netip.MustParsePrefix("10.128.4.0/22"), Device: "eth1", Own: true})
		expectJoin(c, "i1", token, false, "overlaps")
		expectTokenStatuses(c, "single-use")
		expectJoin(c, "i2", token, true, "as a worker")
		expectTokenStatuses(c, "used")
	})
}

// TestJoinTokenReadmitsOneNode rejoins workers whose certificates have expired.
func TestJoinTokenReadmitsOneNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		for _, n := range c.Nodes {
			c.PowerOff(n)
		}
		time.Sleep(366 * 24 * time.Hour)
		for _, n := range c.Nodes {
			c.Restart(n)
		}
		token, nodeID := createJoinToken(c, "--once --label zone=a worker"), c.Nodes["w1"].ID
		expectJoin(c, "w1", token, true, "")
		expectTokenStatuses(c, "used")
		expectJoin(c, "w2", token, false, "already used by node "+nodeID)
		if n, _ := c.State().Node(nodeID); len(n.GetSpec().GetLabels()) > 0 {
			c.T().Errorf("the rejoin has changed the labels: %v", n.GetSpec())
		}
	})
}
