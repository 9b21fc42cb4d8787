package stories

import (
	"bufio"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// format1Program builds the last commit that supported only state format 1.
func format1Program(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	mustRunAtRepoRoot(t, `git archive 47a45955 | tar -x -C "$1"; make -C "$1" bin/muster VERSION=47a45955`, dir)
	return filepath.Join(dir, "bin/muster")
}

// TestUpgradeFromFormat1 covers two cases that do not occur in any upgrade between releases: daemons that cannot
// restart themselves, and the encryption of a state directory that was written in clear text.
func TestUpgradeFromFormat1(t *testing.T) {
	needs.Long(t)
	current := filepath.Join(needs.Runtime(t, "muster"), "muster")
	previous := format1Program(t)
	c, traffic := serveUnderLoad(t, previous, 1)
	first, writes := c.Nodes[0], 0
	// Each mix of versions has to accept a write.
	restart := func(n *nodes.Node) {
		n.Stop()
		n.Start()
		writes++
		n = c.Nodes[writes%3]
		n.MustMuster("config", "create", fmt.Sprint("c", writes), "doc.go")
	}
	upgrade := func() {
		c.Install(current, c.Nodes...)
		if strings.Contains(first.Muster("swarm", "upgrade", "--dry-run").Stderr, "systemctl restart muster") {
			restart(first)
			awaitVersion(t, c, current, first)
			c.AwaitReady(len(c.Nodes))
			failsWith(t, first.Muster("swarm", "upgrade", "--finalize"), "runs an older version")
		}
		attendUpgrade(t, c, restart)
		awaitVersion(t, c, current, c.Nodes...)
	}

	upgrade()
	failsWith(t, first.Muster("node", "promote", "node4"), "needs state format 2")
	c.Install(previous, c.Nodes...)
	for _, n := range slices.Backward(c.Nodes) {
		restart(n)
		awaitVersion(t, c, previous, n)
	}
	upgrade()
	first.MustMuster("swarm", "upgrade", "--finalize")
	c.Eventually("the data written by the previous version to be encrypted", fleet.Converge, func() error {
		for _, n := range c.Nodes {
			if found := grepDisk(t, n, map[string]string{"a config": "package stories"}); len(found) > 0 {
				return fmt.Errorf("%s has plaintext data: %v", n.Name, found)
			}
		}
		return nil
	})
	first.MustMuster("node", "promote", "node4")
	restart(c.Nodes[1])
	awaitVersion(t, c, current, c.Nodes...)
	c.AwaitRunning("web", 2)
	traffic.None()
	if kept := strings.Fields(first.MustMuster("config", "ls", "-q")); len(kept) != writes {
		t.Errorf("%d of %d configs are left", len(kept), writes)
	}

	old, token := c.Spare[0], strings.TrimSpace(first.MustMuster("swarm", "join-token", "-q", "manager"))
	old.Start()
	failsWith(t, old.Muster("swarm", "join", "--token", token, "--advertise-addr", old.Addr.String(), first.Addr.String()),
		"the new manager reads only up to format")
}

// attendUpgrade runs "swarm upgrade" and restarts a node whenever the command prompts the operator to do so.
func attendUpgrade(t *testing.T, c *fleet.Fleet, restart func(*nodes.Node)) {
	t.Helper()
	cmd := c.Nodes[0].MusterCommand(t.Context(), "swarm", "upgrade", "--monitor", "1s", "--timeout", fleet.Converge.String())
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.Log(lines.Text())
		for _, n := range c.Nodes {
			if strings.HasPrefix(lines.Text(), n.Name+": its daemon is too old") {
				restart(n)
			}
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
}
