package network

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestNetworkGuideRemedies checks that the remedies in docs/guides/networks.md work when web cannot
// reach db, on two nodes and as seen from inside the tasks.
func TestNetworkGuideRemedies(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, second := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Redis("redis:latest"), first)
	create := func(name, node string, args ...string) {
		t.Helper()
		first.MustMuster(append([]string{
			"service", "create", "-q", "--name", name, "--constraint", "node.hostname==" + node, "--stop-grace-period", "1s", "--update-monitor", "0s",
		}, args...)...)
	}
	create("db", second.Name, "redis:latest")
	create("shop", second.Name, "-p", "8080:6379", "redis:latest")
	create("web", first.Name, "redis:latest", "sh", "-c", `
		call() { echo "$1 says $(timeout 6 redis-cli -h $1 -p $2 ping 2>&1 | tail -n 1)"; }
		while sleep 0.2; do call db 6379; call host.docker.internal 8080; call host.docker.internal 2377; done`)
	// expectLog waits until web's last log lines contain all the strings.
	expectLog := func(reason string, all ...string) {
		t.Helper()
		c.Eventually(reason, fleet.Converge, func() error {
			out := first.MustMuster("service", "logs", "--raw", "--tail", "3", c.Running(first, "web")[0].ID)
			for _, line := range all {
				if !strings.Contains(out, line) {
					return fmt.Errorf("no %q in\n%s", line, out)
				}
			}
			return nil
		})
	}
	const (
		noDB      = "db says Could not connect to Redis at db:6379: "
		published = "host.docker.internal says PONG"
		node      = "host.docker.internal says Could not connect to Redis at host.docker.internal:2377: No route to host"
	)
	expectLog("web to reach a published port, but neither db nor anything else on its node", noDB, published, node)
	first.MustMuster("network", "create", "--internal", "back")
	first.MustMuster("service", "update", "-q", "--network-add", "back", "db")
	first.MustMuster("service", "update", "-q", "--network-add", "back", "web")
	expectLog("web to reach db by name, and a published port without external access", "db says PONG", published, node)
	first.MustMuster("service", "scale", "-q", "db=0")
	expectLog("web to get connection refused while db has no task", noDB+"Connection refused")
	first.MustMuster("service", "scale", "-q", "db=1")
	expectLog("web to reach db again", "db says PONG")
	first.MustMuster("service", "update", "-q", "--network-rm", "back", "db")
	expectLog("web to fail to resolve db outside its network", noDB)
}
