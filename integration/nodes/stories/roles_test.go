package stories

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestRolesChangeUnderLoad has every node change its role, while requests go through all of
// them to tasks on all of them.
func TestRolesChangeUnderLoad(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	first, second, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	slow(t, c)
	first.MustMuster("service", "create", "-q", "--replicas", "3", "--name", "slow", "-p", "8112:8080", "--env", "START_DELAY=0s", "slow:latest")
	before := fleet.IDs(c.Running(first, "slow"))
	tr := startTraffic(c, c.Nodes, ":8112/")

	first.MustMuster("node", "promote", second.Name, third.Name)
	second.MustMuster("swarm", "leader", "transfer", third.Name)
	c.Eventually("a healthy cluster", fleet.Converge, func() error {
		r := first.Muster("swarm", "health", "--format", "{{.Healthy}} {{.FailureTolerance}} {{.Problems}}")
		if !strings.HasPrefix(r.Stdout, "true 1 ") {
			return fmt.Errorf("it says %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	third.MustMuster("node", "demote", third.Name)
	second.MustMuster("node", "update", "--role", "worker", first.Name)

	tr.None()
	if after := fleet.IDs(c.Running(second, "slow")); !slices.Equal(after, before) {
		t.Errorf("tasks %v run, want %v still", after, before)
	}
	for _, n := range []*nodes.Node{first, third} {
		if _, err := os.Stat(filepath.Join(n.StateDir(), "raft")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the raft data of %s: %v, want it gone", n.Name, err)
		}
	}
}
