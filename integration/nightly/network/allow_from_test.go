package network

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestAllowFromRestrictsCallers checks on two nodes that only allowed services in the network can
// reach db. An update then adds another service to the allow list, and the open connection of the service app survives
// that update.
func TestAllowFromRestrictsCallers(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, second := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Redis("redis:latest"), first)
	first.MustMuster("network", "create", "back")
	create := func(name, node string, args ...string) {
		t.Helper()
		first.MustMuster(append([]string{
			"service", "create", "-q", "--name", name, "--network", "back", "--constraint", "node.hostname==" + node, "--stop-grace-period", "1s", "--update-monitor", "0s",
		}, args...)...)
	}
	create("db", second.Name, "--allow-from", "app:6379", "redis:latest") // app does not exist yet
	// app keeps printing its Redis client ID. The ID changes only if the connection is replaced.
	create("app", first.Name, "redis:latest", "sh", "-c", `(while sleep 0.2; do echo client id; done) | redis-cli -h db 2>&1`)
	call := `while sleep 0.2; do echo "db says $(timeout 6 redis-cli -h db ping 2>&1 | tail -n 1)"; done`
	create("web", first.Name, "redis:latest", "sh", "-c", call)
	create("near", second.Name, "redis:latest", "sh", "-c", call)
	logs := func(name string, args ...string) []string {
		t.Helper()
		out := first.MustMuster(append(append([]string{"service", "logs", "--raw"}, args...), c.Running(first, name)[0].ID)...)
		return strings.Fields(strings.ReplaceAll(strings.TrimSpace(out), " ", "_"))
	}
	expectLog := func(reason, name, want string) {
		t.Helper()
		c.Eventually(reason, fleet.Converge, func() error {
			if output := logs(name, "--tail", "1"); len(output) != 1 || !strings.HasPrefix(output[0], want) {
				return fmt.Errorf("%s logged %q, want %q", name, output, want)
			}
			return nil
		})
	}
	const refused = "db_says_Could_not_connect_to_Redis_at_db:6379:_No_route_to_host"
	expectLog("web to be rejected", "web", refused)
	expectLog("a client on the node of db to be rejected", "near", refused)
	c.Eventually("app to have a connection", fleet.Converge, func() error {
		if output := logs("app"); len(output) < 5 {
			return fmt.Errorf("app logged %q, want at least 5 lines", output)
		}
		return nil
	})
	before := c.Running(first, "db")[0].ID
	first.MustMuster("service", "update", "-q", "--allow-from-add", "web", "db")
	expectLog("web to be allowed", "web", "db_says_PONG")
	expectLog("all other clients to be rejected", "near", refused)
	first.MustMuster("service", "update", "-q", "--allow-from-rm", "web", "db")
	expectLog("web to be rejected again", "web", refused)
	if after := c.Running(first, "db")[0].ID; after != before {
		t.Errorf("task %s of db was replaced by %s", before, after)
	}
	// Any log line beyond this count was written after all the updates.
	lineCount := len(logs("app"))
	c.Eventually("app to continue on its connection", fleet.Converge, func() error {
		output := logs("app")
		if ids := slices.Compact(slices.Clone(output)); len(output) <= lineCount || len(ids) != 1 {
			return fmt.Errorf("app logged the connections %q, want new lines from a single connection", ids)
		}
		return nil
	})
}
