package access

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// TestNodesConnectDuringHandshakeFlood checks that a cluster node can still connect while unauthenticated clients at
// many addresses use up their handshake slots. It also checks that an address whose handshakes keep failing is blocked,
// while other addresses can still connect.
func TestNodesConnectDuringHandshakeFlood(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 9}, func(ctx context.Context, c *cluster.Cluster) {
		m1, w1, i1, i9 := c.Nodes["m1"], c.Nodes["w1"], c.Nodes["i1"], c.Nodes["i9"]
		served := func(n *cluster.Node) bool {
			synctest.Wait()
			conn, err := n.Connect(m1, nil)
			if err != nil {
				c.T().Fatal(err)
			}
			defer conn.Close()
			return scenario.Invoke(ctx, conn, "/ca.v1.CAService/GetRootCA") == nil
		}
		flood := func(from *cluster.Node, connections int, send string) {
			for range connections {
				conn, err := from.Dial(ctx, m1)
				if err != nil {
					c.T().Fatal(err)
				}
				c.T().Cleanup(func() { _ = conn.Close() })
				if send != "" {
					_, _ = io.WriteString(conn, send)
					_, _ = io.Copy(io.Discard, conn) // until it is rejected
				}
			}
		}
		time.Sleep(time.Second) // m1 learns its peers
		flood(i1, 200, "no handshake")
		if served(i1) || !served(i9) {
			t.Error("want the repeatedly failing address blocked and the other address served")
		}
		time.Sleep(10 * time.Second)
		for _, n := range c.Nodes {
			if strings.HasPrefix(n.Name, "i") && n != i9 {
				flood(n, 64, "")
			}
		}
		if served(i9) || !served(w1) {
			t.Error("want unauthenticated handshakes limited and the cluster node served")
		}
	})
}
