package nodes

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestClusterOnLoopback: services run and their ports respond. A second node is rejected until the first node
// has moved to a real address. The first node keeps its tasks during that move.
func TestClusterOnLoopback(t *testing.T) {
	t.Parallel()
	for _, addr := range []string{"127.0.0.1", "::1"} {
		t.Run(addr, func(t *testing.T) {
			t.Parallel()
			rack := nodes.Build(t, nodes.Config{Nodes: 2, Clients: 1})
			rack.Start()
			c, first, second := fleet.Of(rack, t), rack.Nodes[0], rack.Nodes[1]
			first.MustMuster("swarm", "init", "--advertise-addr", addr)
			c.Load(pack.Busybox("busybox:latest"), first)
			first.MustMuster("service", "create", "-q", "--name", "web", "-p", "8111:80", "--stop-grace-period", "1s",
				"busybox:latest", "sh", "-c", "echo hello >/tmp/index.html; exec httpd -f -h /tmp")
			before := fleet.IDs(c.Running(first, "web"))
			responds := func(from *nodes.Namespace, host string) {
				t.Helper()
				c.Eventually("the port to respond on "+host, fleet.Converge, func() error {
					_, err := from.Get("http://" + host + ":8111/")
					return err
				})
			}
			responds(&first.Namespace, "127.0.0.1")
			responds(&c.Clients[0].Namespace, first.Addr.String())
			if out := first.MustMuster("exec", "web.1", "timeout", "10", "wget", "-qO-", "http://host.docker.internal:8111/"); out != "hello\n" {
				t.Errorf("the task got %q from its node, want hello", out)
			}
			first.MustMuster("node", "doctor")

			token := strings.TrimSpace(first.MustMuster("swarm", "join-token", "-q", "worker"))
			r := second.Muster("swarm", "join", "--token", token, netip.AddrPortFrom(first.Addr, 2377).String())
			if !strings.Contains(r.Stderr, "loopback address "+addr) {
				t.Errorf("join: %+v", r)
			}
			first.MustMuster("swarm", "move", "--advertise-addr", first.Addr.String())
			c.Join(second, "worker")
			responds(&c.Clients[0].Namespace, second.Addr.String())
			if after := fleet.IDs(c.Running(first, "web")); !slices.Equal(before, after) {
				t.Errorf("running tasks = %v, want %v (unchanged)", after, before)
			}
		})
	}
}
