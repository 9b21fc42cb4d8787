package nodes

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestRestoreAndRecoverUnderLoad loses the only manager and restores its backup on a new
// machine, then loses the quorum and recovers, while requests go through both workers.
func TestRestoreAndRecoverUnderLoad(t *testing.T) {
	t.Parallel()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 3, Spare: 1, Clients: 2}), t, 1)
	first, second, fresh := c.Nodes[0], c.Nodes[1], c.Spare[0]
	story.LoadSlowServer(t, c)
	first.MustMuster("node", "update", "--availability", "drain", first.Name)
	first.MustMuster("service", "create", "-q", "--replicas", "2", "--name", "slow", "-p", "8112:8080", "--env", "START_DELAY=0s", "slow:latest")
	before := fleet.IDs(c.Running(first, "slow"))
	tr := story.StartTraffic(c, c.Nodes[1:], ":8112/")

	key, file := filepath.Join(c.Dir, "backup.key"), filepath.Join(c.Dir, "cluster.age")
	first.MustMuster("swarm", "backup", "keygen", key)
	first.MustMuster("swarm", "backup", "--recipients-file", key+".pub", file)
	first.MustMuster("service", "update", "-d", "--label-add", "later=1", "slow")
	first.Kill()

	fresh.Start()
	t.Log(fresh.MustMuster("swarm", "restore", "--identity-file", key, "--advertise-addr", fresh.Addr.String(), "--availability", "drain", file))
	fresh.MustMuster("node", "rm", "--force", first.Name)
	fresh.MustMuster("node", "promote", second.Name)
	fresh.Kill()

	c.Eventually("quorum to be lost", fleet.Converge, func() error {
		if r := second.Muster("swarm", "recover", "--dry-run"); !strings.Contains(r.Stdout, "Nothing was changed") {
			return fmt.Errorf("swarm recover --dry-run printed: %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	t.Log(second.MustMuster("swarm", "recover"))
	second.MustMuster("service", "scale", "slow=4")

	tr.None()
	after := fleet.IDs(c.Running(second, "slow"))
	if len(after) != 4 || slices.ContainsFunc(before, func(id string) bool { return !slices.Contains(after, id) }) {
		t.Errorf("running tasks = %v, want four including %v", after, before)
	}
}
