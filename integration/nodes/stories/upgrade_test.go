package stories

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const nextVersion = "99.0.0"

var linkNext = sync.OnceValues(func() (string, error) {
	return atTop(`go build -ldflags "-s -w -X main.version=$1" -o .cache/next/muster ./cli/muster`, nextVersion)
})

// nextProgram is this source under another version number.
func nextProgram(t *testing.T) string {
	t.Helper()
	if _, err := linkNext(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(checkout.Dir(), ".cache/next/muster")
}

// previousProgram is $MUSTER_PREVIOUS, or is built from the last release before this commit.
// Until there is one, the last commit that knew only state format 1 stands in.
func previousProgram(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("MUSTER_PREVIOUS"); path != "" {
		return path
	}
	ref, err := atTop(`git describe --tags --abbrev=0 --match 'v[0-9]*' HEAD^ 2>/dev/null || git rev-parse --short --verify '47a45955^{commit}'`)
	if err != nil {
		t.Skipf("set MUSTER_PREVIOUS, since git does not have the previous release: %v", err)
	}
	dir := t.TempDir()
	mustAtTop(t, `git archive "$1" | tar -x -C "$2"; make -C "$2" bin/muster VERSION="${1#v}"`, strings.TrimSpace(ref), dir)
	return filepath.Join(dir, "bin/muster")
}

// serveUnderLoad makes a cluster of three managers, and workers, that run program, and requests a service through all of them.
func serveUnderLoad(t *testing.T, program string, workers int) (*fleet.Fleet, *fleet.Traffic) {
	t.Helper()
	rack := nodes.Build(t, nodes.Config{Nodes: 3 + workers, Spare: 1, Clients: 2})
	rack.Install(program, slices.Concat(rack.Nodes, rack.Spare)...)
	c := fleet.Make(rack, t, 3)
	c.Load(pack.Nginx("nginx:latest"), c.Nodes[0])
	c.Nodes[0].MustMuster("service", "create", "-q", "--replicas", "2", "--name", "web", "-p", "8111:80",
		"--update-monitor", "0s", "--drain-timeout", "1s", "nginx:latest")
	gently := load.Config{Clients: 2, Pause: 10 * time.Millisecond}
	return c, c.Request(c.Nodes, ":8111/quiet", gently, gently)
}

func awaitVersion(t *testing.T, c *fleet.Fleet, program string, on ...*nodes.Node) {
	t.Helper()
	version := mustAtTop(t, `"$1" --version | cut -d' ' -f3`, program)
	c.Eventually("nodes to run "+version, fleet.Converge, func() error {
		out := c.Nodes[0].Muster("node", "ls", "--format", "{{.ManagerStatus}} {{.Hostname}} {{.Status}} {{.Availability}} {{.EngineVersion}}").Stdout
		for _, n := range on {
			if !strings.Contains(out, n.Name+" Ready Active "+version) || strings.Contains(out, "Unreachable") {
				return fmt.Errorf("the nodes are:\n%s", out)
			}
		}
		return nil
	})
}

func failsWith(t *testing.T, r nodes.Result, text string) {
	t.Helper()
	if r.Exit != 1 || !strings.Contains(r.Stderr, text) {
		t.Fatalf("%+v, want it to fail with %q", r, text)
	}
}

// TestUpgradeDropsNothing runs behind the firewall of docs/operations.md.
func TestUpgradeDropsNothing(t *testing.T) {
	t.Parallel()
	bin := needs.Runtime(t, "muster")
	next := nextProgram(t)
	c, traffic := serveUnderLoad(t, filepath.Join(bin, "muster"), 0)
	first := c.Nodes[0]
	rules := strings.Replace(operationsBlock(t, "Firewall"), "192.0.2.10-192.0.2.19", fmt.Sprintf("%s-%s", first.Addr, c.Nodes[2].Addr), 1)
	for _, n := range c.Nodes {
		if _, err := n.Output(t.Context(), "nft", rules); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if conn, err := c.Clients[0].Dial(ctx, "tcp", first.Addr.String()+":2377"); err == nil {
		conn.Close()
		t.Error("the firewall lets a stranger reach the control port")
	}

	c.Install(next, c.Nodes...)
	c.Install("/dev/null", c.Nodes[2])
	c.Eventually("a broken program to block the upgrade", fleet.Converge, func() error {
		if r := first.Muster("swarm", "upgrade"); !strings.Contains(r.Stderr, "node node3 is blocked: the installed") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	c.Install(next, c.Nodes[2])
	t.Log(first.MustMuster("swarm", "upgrade", "--monitor", "0s"))
	awaitVersion(t, c, next, c.Nodes...)
	c.AwaitRunning("web", 2)
	traffic.None()
}

func TestUpgradeFromThePreviousReleaseAndBack(t *testing.T) {
	needs.Long(t)
	current := filepath.Join(needs.Runtime(t, "muster"), "muster")
	previous := previousProgram(t)
	c, traffic := serveUnderLoad(t, previous, 1)
	first, writes := c.Nodes[0], 0
	// Each mix of versions has to take a write.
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
	finalizing := first.MustMuster("swarm", "upgrade", "--finalize", "--dry-run")
	if strings.Contains(finalizing, "from state format 1") {
		failsWith(t, first.Muster("node", "promote", "node4"), "needs state format 2")
	}
	c.Install(previous, c.Nodes...)
	for _, n := range slices.Backward(c.Nodes) {
		restart(n)
		awaitVersion(t, c, previous, n)
	}
	upgrade()
	first.MustMuster("swarm", "upgrade", "--finalize")
	c.Eventually("what the previous version wrote to be encrypted", fleet.Converge, func() error {
		for _, n := range c.Nodes {
			if found := grepDisk(t, n, map[string]string{"a config": "package stories"}); len(found) > 0 {
				return fmt.Errorf("%s has %v", n.Name, found)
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

	if strings.Contains(finalizing, "would move") {
		old, token := c.Spare[0], strings.TrimSpace(first.MustMuster("swarm", "join-token", "-q", "manager"))
		old.Start()
		failsWith(t, old.Muster("swarm", "join", "--token", token, "--advertise-addr", old.Addr.String(), first.Addr.String()),
			"the new manager reads only up to format")
	}
}

// attendUpgrade runs "swarm upgrade", and restarts the nodes that it asks an operator to.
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
