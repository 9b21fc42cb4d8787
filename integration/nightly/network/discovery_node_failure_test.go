package network

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const (
	// nodeLossTime is the time until a node is declared lost. leaderLossTime is longer: an election comes first,
	// and the new leader gives each node two lease periods to reconnect.
	nodeLossTime, leaderLossTime = 3 * time.Second, 8 * time.Second
	// slack allows for a busy host.
	slack = 5 * time.Second
)

// TestServiceDiscoveryAfterNodeFailure kills a node, and then the leader. Only calls to the killed node's
// tasks may fail, and only until the node is declared lost. After that, neither task DNS nor the VIP routes
// to those tasks. DNS lookups must succeed throughout.
func TestServiceDiscoveryAfterNodeFailure(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 3)
	last := c.Nodes[2] // the surviving node
	c.Load(pack.Nginx("nginx:latest"))
	last.MustMuster("network", "create", "back")
	last.MustMuster("service", "create", "-q", "--name", "app", "--network", "back", "--constraint", "node.hostname=="+last.Name, "nginx:latest", "sleep", "1000000")
	last.MustMuster("service", "create", "-q", "--name", "web", "--network", "back", "--replicas", "3", "nginx:latest")
	if story.LeaderOf(t, c) == last {
		last.Stop()
		last.Start()
		c.AwaitReady(3)
	}
	from := story.Caller{Node: last, Task: c.Running(last, "app")[0].ID}
	leader := story.LeaderOf(t, c)
	follower := c.Nodes[slices.IndexFunc(c.Nodes, func(n *nodes.Node) bool { return n != leader && n != last })]
	for _, dies := range []struct {
		name   string
		node   *nodes.Node
		within time.Duration
	}{{"a node", follower, nodeLossTime + slack}, {"the leader", leader, leaderLossTime + slack}} {
		t.Run(dies.name, func(t *testing.T) {
			var gone []string // addresses of the tasks on the node that is killed
			for line := range strings.Lines(last.MustMuster("network", "inspect", "--verbose", "--format",
				`{{range .Services.web.Tasks}}{{println .EndpointIP (index .Info "Host IP")}}{{end}}`, "back")) {
				if words := strings.Fields(line); len(words) == 2 && words[1] == dies.node.Addr.String() {
					gone = append(gone, words[0])
				}
			}
			if len(gone) == 0 {
				t.Fatalf("no task of web runs on %s", dies.node.Name)
			}
			stop := from.KeepCalling("web", "tasks.web")
			time.Sleep(time.Second) // record calls before the failure
			died := time.Now()
			dies.node.Kill()
			c.Eventually("tasks.web to resolve to three live tasks", fleet.Converge, func() error {
				now, _, err := fleet.LookUp(nodes.NamespaceOfTask(last, from.Task), "tasks.web")
				if err == nil && (len(now) != 3 || slices.ContainsFunc(now, func(a string) bool { return slices.Contains(gone, a) })) {
					err = fmt.Errorf("tasks.web resolves to %v, want three addresses and none of %v", now, gone)
				}
				return err
			})
			time.Sleep(time.Until(died.Add(dies.within + time.Second))) // record calls after the failure
			checkFailedCalls(t, stop(), gone, died, dies.within)
		})
		if dies.node != leader {
			dies.node.Start()
			c.AwaitReady(3)
		}
	}
}

// checkFailedCalls reports calls that should not have failed. The parameters describe a killed node: "gone" lists its
// task addresses, "died" is when it was killed, and "within" is the time limit for declaring it lost.
func checkFailedCalls(t *testing.T, calls []story.CallRecord, gone []string, died time.Time, within time.Duration) {
	t.Helper()
	failed, late := 0, 0
	var healed time.Duration // start of the last failed call
	for _, call := range calls {
		after := call.At.Sub(died)
		if after > within {
			late++
		}
		if call.Err == nil {
			continue
		}
		failed++
		healed = max(healed, after)
		switch {
		case call.Addr == "":
			t.Errorf("%s after the node failure: %s did not resolve: %v", after, call.Name, call.Err)
		case after < -story.CallTimeout || after > within:
			t.Errorf("%s after the node failure: %s did not respond at %s: %v", after, call.Name, call.Addr, call.Err)
		case call.Name == "tasks.web" && !slices.Contains(gone, call.Addr):
			t.Errorf("%s after the node failure: a live task did not respond at %s: %v", after, call.Addr, call.Err)
		case errors.Is(call.Err, unix.ECONNREFUSED) || errors.Is(call.Err, unix.EHOSTUNREACH):
			t.Errorf("%s after the node failure: %s rejected the connection at %s: %v", after, call.Name, call.Addr, call.Err)
		}
	}
	if late == 0 {
		t.Error("no calls were made after the recovery deadline")
	}
	t.Logf("%d of %d calls failed; the last failed call started %s after the node failure", failed, len(calls), healed.Round(10*time.Millisecond))
}
