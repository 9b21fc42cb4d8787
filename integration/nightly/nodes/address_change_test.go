package nodes

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestWorkersFollowSoleManager restarts the only manager at another address of its subnet. Without a command, the
// published ports respond through every node again, also through a worker that was off at the time.
func TestWorkersFollowSoleManager(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	c.Load(pack.Nginx("nginx:latest"))
	manager, late := c.Nodes[0], c.Nodes[2]
	manager.MustMuster("service", "create", "-q", "--replicas", "3", "--replicas-max-per-node", "1", "--name", "web", "-p", "8111:80", "nginx:latest")
	last := manager.Addr.As4()
	last[3] += 50 // the clients have the addresses above 100
	late.Stop()
	manager.Stop()
	story.Readdress(t, manager, netip.AddrFrom4(last))
	manager.Start()
	c.Eventually("a worker to learn the new address", 2*fleet.Converge, func() error {
		if out := c.Nodes[1].Muster("info").Stdout; !strings.Contains(out, manager.Addr.String()+":2377") {
			return fmt.Errorf("info printed:\n%s", out)
		}
		return nil
	})
	late.Start()
	c.AwaitReady(3)
	c.Eventually("all replicas to respond through every node", fleet.Converge, func() error {
		return story.RespondsEverywhere(c, c.Nodes, 8111, 3)
	})
}

// TestHostAddressChange checks that a manager whose daemon starts at a new address can
// announce it. Its tasks keep running and respond through every node again.
func TestHostAddressChange(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 3)
	c.Load(pack.Nginx("nginx:latest"))
	first, moved := c.Nodes[0], c.Nodes[2]
	first.MustMuster("service", "create", "-q", "--replicas", "3", "--replicas-max-per-node", "1", "--name", "web", "-p", "8111:80", "nginx:latest")
	before := fleet.IDs(c.Running(first, "web"))
	last := moved.Addr.As4()
	last[3] += 100
	moved.Stop()
	story.Readdress(t, moved, netip.AddrFrom4(last))
	moved.Start()
	c.Eventually("the node to be unwell", 30*time.Second, func() error {
		r := first.Muster("node", "ls")
		if !strings.Contains(r.Stderr, "muster swarm move") {
			return fmt.Errorf("node ls printed:\n%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	if out := moved.MustMuster("swarm", "move"); out != fmt.Sprintf("This node is now at %s:2377.\n", moved.Addr) {
		t.Errorf("swarm move printed %q, want the new address", out)
	}
	c.AwaitReady(3)
	c.Eventually("all replicas to respond through every node", fleet.Converge, func() error {
		return story.RespondsEverywhere(c, c.Nodes, 8111, 3)
	})
	if after := fleet.IDs(c.Running(first, "web")); strings.Join(after, " ") != strings.Join(before, " ") {
		t.Errorf("running tasks = %v, want %v (unchanged)", after, before)
	}
	// The moved manager is still a voter, so the quorum survives losing another manager.
	c.Nodes[1].Kill()
	first.MustMuster("service", "scale", "-d", "web=2")
}
