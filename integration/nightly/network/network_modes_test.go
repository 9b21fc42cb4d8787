package network

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestTaskNetworkModesAndConnect checks that a task on the host network listens on the node's
// addresses, that a task without a network reaches nothing, and that a running task can be connected
// to a network and disconnected.
func TestTaskNetworkModesAndConnect(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, second := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Redis("redis:latest"), first)
	create := func(name, node string, args ...string) {
		t.Helper()
		first.MustMuster(append([]string{
			"service", "create", "-q", "--name", name, "--constraint", "node.hostname==" + node, "--stop-grace-period", "1s",
		}, args...)...)
	}
	call := func(host string) string {
		return `while sleep 0.2; do echo "` + host + ` says $(timeout 6 redis-cli -h ` + host + ` ping 2>&1 | tail -n 1)"; done`
	}
	expectLog := func(service string, pong bool) {
		t.Helper()
		c.Eventually(fmt.Sprintf("%s to get a response: %t", service, pong), fleet.Converge, func() error {
			out := first.MustMuster("service", "logs", "--raw", "--tail", "1", c.Running(first, service)[0].ID)
			if strings.Contains(out, " says ") && strings.Contains(out, "PONG") == pong {
				return nil
			}
			return fmt.Errorf("the last log line is %q", out)
		})
	}
	create("db", first.Name, "--network", "host", "redis:latest")
	create("beside", first.Name, "--network", "host", "redis:latest", "sh", "-c", call("127.0.0.1"))
	expectLog("beside", true)
	create("elsewhere", first.Name, "--network", "none", "redis:latest", "sh", "-c", call("127.0.0.1"))
	expectLog("elsewhere", false)

	first.MustMuster("network", "create", "--attachable", "side")
	create("shop", second.Name, "--network", "side", "redis:latest")
	create("web", first.Name, "redis:latest", "sh", "-c", call("shop"))
	expectLog("web", false)
	before := c.Running(first, "web")[0].ID
	first.MustMuster("network", "connect", "side", "web.1")
	expectLog("web", true)
	first.MustMuster("network", "disconnect", "side", "web.1")
	expectLog("web", false)
	if now := c.Running(first, "web")[0].ID; now != before {
		t.Errorf("task %s replaced %s, want no replacement", now, before)
	}
}
