package findings

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestOutages runs one cluster through faults that need more detailed checks than the soak test
// makes.
func TestOutages(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 4, 3)
	c.Load(pack.Nginx("nginx:latest"))
	c.Nodes[0].MustMuster("service", "create", "-q", "--mode", "global", "--name", "web", "-p", "8111:80", "nginx:latest")
	t.Run("gossip port blocked", func(t *testing.T) { gossipBlocked(t, c) })
	t.Run("addresses swapped", func(t *testing.T) { addressesSwapped(t, c) })
	t.Run("leader suspended", func(t *testing.T) { leaderSuspended(t, c) })
}

// gossipBlocked checks that a node keeps its tasks when gossip marks it as failed, because gossip is only a hint.
func gossipBlocked(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	first, blocked := c.Nodes[0], c.Nodes[3]
	nft := func(command string) {
		if out, err := blocked.Output(t.Context(), "nft", command); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	await := func(liveness string) {
		c.Eventually("gossip to report the node as "+liveness, 2*fleet.Converge, func() error {
			got := strings.TrimSpace(first.MustMuster("node", "ls", "-f", "name="+blocked.Name, "--format", "{{.Status}} {{.Gossip}}"))
			if strings.HasPrefix(got, "Down") {
				t.Errorf("the node is %s, want it not to be marked down", got)
			}
			if !strings.HasSuffix(got, liveness) {
				return fmt.Errorf("the node is %s", got)
			}
			return nil
		})
	}
	awaitFindings := func(want string) {
		c.Eventually("the findings of gossip", 2*fleet.Converge, func() error {
			if got := first.MustMuster("findings", "--format", `{{if eq .Code "gossip-blocked"}}{{.Subject}}{{end}}`); strings.TrimSpace(got) != want {
				return fmt.Errorf("gossip is blocked on %q, want %q", got, want)
			}
			return nil
		})
	}
	await("alive")
	before := fleet.IDs(c.Running(first, "web"))
	const rule = "meta l4proto { tcp, udp } th dport 7946 drop"
	nft("table inet blocked { chain i { type filter hook input priority -300; " + rule + "; }; chain o { type filter hook output priority -300; " + rule + "; }; }")
	await("dead")
	if err := story.RespondsEverywhere(c, c.Nodes, 8111, len(c.Nodes)); err != nil {
		t.Error(err)
	}
	awaitFindings(blocked.Name)
	nft("delete table inet blocked")
	await("alive")
	awaitFindings("")
	if after := fleet.IDs(c.Running(first, "web")); !slices.Equal(before, after) {
		t.Errorf("tasks changed from %v to %v", before, after)
	}
}

// addressesSwapped restarts a manager and a worker at each other's addresses.
func addressesSwapped(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	first, pair := c.Nodes[0], c.Nodes[2:]
	before := fleet.IDs(c.Running(first, "web"))
	for _, n := range pair {
		n.Stop()
	}
	a, b := pair[0].Addr, pair[1].Addr
	story.Readdress(t, pair[0], b)
	story.Readdress(t, pair[1], a)
	for _, n := range pair {
		n.Start()
	}
	for _, n := range pair {
		n.MustMuster("swarm", "move")
	}
	c.AwaitReady(len(c.Nodes))
	c.Eventually("all tasks to respond through every node", fleet.Converge, func() error { return story.RespondsEverywhere(c, c.Nodes, 8111, len(c.Nodes)) })
	if after := fleet.IDs(c.Running(first, "web")); !slices.Equal(before, after) {
		t.Errorf("tasks changed from %v to %v", before, after)
	}
}

// leaderSuspended suspends the leader and resumes it while it is partitioned. The old leader must return its stale
// state only on explicit request.
func leaderSuspended(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	old := story.LeaderOf(t, c)
	other := c.Nodes[slices.IndexFunc(c.Nodes, func(n *nodes.Node) bool { return n != old })]
	signal := func(sig unix.Signal) {
		daemon, err := old.Process("muster", "daemon")
		if err == nil {
			err = unix.Kill(daemon.PID, sig)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	old.MustMuster("config", "create", "earlier", filepath.Join(checkout.Dir(), "RELEASES"))
	signal(unix.SIGSTOP)
	old.Isolate()
	other.MustMuster("config", "create", "later", filepath.Join(checkout.Dir(), "RELEASES"))
	other.MustMuster("network", "create", "later")
	fresh, networks := make(chan nodes.Result, 1), make(chan nodes.Result, 1)
	go func() { networks <- old.Muster("network", "ls") }()
	go func() { fresh <- old.Muster("config", "ls") }()
	signal(unix.SIGCONT)
	if r := old.Muster("config", "ls", "--stale"); !strings.Contains(r.Stdout, "earlier") || strings.Contains(r.Stdout, "later") {
		t.Errorf("config ls --stale printed the following, want earlier but not the config named later:\n%s%s", r.Stdout, r.Stderr)
	}
	old.Heal()
	if r := <-networks; !strings.Contains(r.Stdout, "later") && !strings.Contains(r.Stderr, "out of date") {
		t.Errorf("network ls printed neither the network named later nor a warning:\n%s%s", r.Stdout, r.Stderr)
	}
	if r := <-fresh; !strings.Contains(r.Stdout, "later") {
		t.Errorf("the output is missing the config named later:\n%s%s", r.Stdout, r.Stderr)
	}
}
