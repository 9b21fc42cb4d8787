package nodes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestRolesChangeUnderLoad changes the role of every node. Meanwhile, every node receives requests and runs tasks that
// serve them.
func TestRolesChangeUnderLoad(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	first, second, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	story.LoadSlowServer(t, c)
	first.MustMuster("service", "create", "-q", "--replicas", "3", "--name", "slow", "-p", "8112:8080", "--env", "START_DELAY=0s", "slow:latest")
	before := fleet.IDs(c.Running(first, "slow"))
	tr := story.StartTraffic(c, c.Nodes, ":8112/")

	first.MustMuster("node", "promote", second.Name, third.Name)
	second.MustMuster("swarm", "leader", "transfer", third.Name)
	c.Eventually("a healthy cluster", fleet.Converge, func() error {
		r := first.Muster("swarm", "health", "--format", "{{.Healthy}} {{.FailureTolerance}} {{.Problems}}")
		if !strings.HasPrefix(r.Stdout, "true 1 ") {
			return fmt.Errorf("swarm health printed: %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	third.MustMuster("node", "demote", third.Name)
	second.MustMuster("node", "update", "--role", "worker", first.Name)

	tr.None()
	if after := fleet.IDs(c.Running(second, "slow")); !slices.Equal(after, before) {
		t.Errorf("running tasks = %v, want %v (unchanged)", after, before)
	}
	for _, n := range []*nodes.Node{first, third} {
		if _, err := os.Stat(filepath.Join(n.StateDir(), "raft")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("stat the raft data of %s: %v, want it removed", n.Name, err)
		}
	}
}

// TestManagersAreLostOneByOne kills one manager, and a worker that is labeled as a spare replaces it. Another manager
// gets a wrong clock. Then the quorum is lost permanently, and finally the remaining manager is cloned.
func TestManagersAreLostOneByOne(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 4, 3)
	first, second, third, spare := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3]
	awaitManagers := func(want ...string) {
		t.Helper()
		c.Eventually(fmt.Sprint("the managers ", want), fleet.Converge, func() error {
			r := first.Muster("swarm", "health", "--format", "{{.Healthy}}{{range .Managers}} {{.Hostname}}{{end}}")
			if r.Stdout != "true "+strings.Join(want, " ")+"\n" {
				return fmt.Errorf("%+v", first.Muster("swarm", "health"))
			}
			return nil
		})
	}
	first.MustMuster("node", "update", "--label-add", "muster.spare=true", spare.Name)
	first.MustMuster("swarm", "update", "--auto-promote", "--dead-manager-timeout", "10s")
	second.KillDaemon()
	awaitManagers(first.Name, third.Name, spare.Name)

	old := strings.TrimSpace(first.MustMuster("swarm", "join-token", "-q", "worker"))
	first.MustMuster("swarm", "join-token", "--rotate", "worker")
	if err := nodes.SkewClock(third, -5*time.Hour); err == nil {
		story.AwaitLogLine(t, third, "clock is 5h0m0s behind the leader's")
	} else if !errors.Is(err, errors.ErrUnsupported) {
		t.Fatal(err)
	}
	third.KillDaemon()
	spare.KillDaemon()
	first.MustMuster("swarm", "init", "--force-new-cluster")
	first.MustMuster("node", "rm", "--force", second.Name, third.Name, spare.Name)
	awaitManagers(first.Name)

	second.Start()
	second.MustMuster("swarm", "leave", "--force")
	story.ExpectRejected(t, second, []string{"swarm", "join", "--token", old, "--advertise-addr", second.Addr.String(), first.Addr.String()}, "it was rotated")
	c.Join(second, "worker")

	identity := func(n *nodes.Node) string { return filepath.Join(n.StateDir(), "identity") }
	settings, err := os.ReadFile(filepath.Join(first.StateDir(), "member.json"))
	if err := errors.Join(err, os.WriteFile(filepath.Join(spare.StateDir(), "member.json"), settings, 0o600),
		os.RemoveAll(identity(spare)), os.CopyFS(identity(spare), os.DirFS(identity(first)))); err != nil {
		t.Fatal(err)
	}
	spare.Start()
	story.ExpectRejected(t, spare, []string{"node", "ls"}, "this host has a copy of its state directory")
	spare.MustMuster("swarm", "leave", "--force")
	c.AwaitReady(2)
}
