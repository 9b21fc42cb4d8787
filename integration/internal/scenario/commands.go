package scenario

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/muster/muster/integration/cluster"
	archive "github.com/muster/muster/proto/backup"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
)

// RunOnM1 runs command lines on the first manager. Each must succeed.
func RunOnM1(ctx context.Context, c *cluster.Cluster, lines ...string) {
	c.T().Helper()
	for _, line := range lines {
		if r := c.Nodes["m1"].Muster(ctx, strings.Fields(line)...); r.Status != 0 {
			c.T().Fatalf("%s: %+v", line, r)
		}
	}
}

// CheckCommand runs a command line on a node and checks the command's success and its output.
func CheckCommand(t *testing.T, n *cluster.Node, line string, succeeds bool, want string) string {
	t.Helper()
	got := n.Muster(t.Context(), strings.Fields(line)...)
	if (got.Status == 0) != succeeds || !strings.Contains(got.Out+got.Err, want) {
		t.Fatalf("%s: muster %s: %+v, want success %t and %q", n.Name, line, got, succeeds, want)
	}
	return strings.TrimSpace(got.Out)
}

// SwarmOn runs "muster swarm ARGS", which must succeed.
func SwarmOn(ctx context.Context, c *cluster.Cluster, n *cluster.Node, args ...string) cluster.Output {
	c.T().Helper()
	out := n.Muster(ctx, append([]string{"swarm"}, args...)...)
	if out.Status != 0 {
		c.T().Fatalf("swarm %q: %+v", args, out)
	}
	return out
}

const auditFormat = "{{.Result}} {{.Method}} {{.User}}{{range .Objects}} {{.Name}}{{end}}"

// ExpectAudit reads the audit log on a node and compares it with lines.
func ExpectAudit(ctx context.Context, c *cluster.Cluster, on *cluster.Node, options string, lines ...string) (warnings string) {
	c.T().Helper()
	r := on.Muster(ctx, append([]string{"audit", "--format", auditFormat}, strings.Fields(options)...)...)
	if r.Status != 0 || r.Out != strings.Join(lines, "\n")+"\n" {
		c.T().Errorf("audit %s on %s: %+v\nwant %q", options, on.Name, r, lines)
	}
	return r.Err
}

// PastEvents returns the events from a manager's socket, one per line.
func PastEvents(ctx context.Context, t *testing.T, n *cluster.Node, format string, args ...string) string {
	t.Helper()
	out := n.Muster(ctx, append([]string{"events", "--no-follow", "--format", format}, args...)...)
	if out.Status != 0 {
		t.Fatalf("events on %s: %+v", n.Name, out)
	}
	return out.Out
}

// WithBackupKey sets up a working directory with the key pair "key". It returns a function that
// opens a backup with that key.
func WithBackupKey(c *cluster.Cluster) (open func(name string) (*state.State, archive.Manifest)) {
	c.WorkDir = c.T().TempDir()
	Operator{c}.Run(c.Nodes["m1"], "swarm backup keygen key", 0, "age1")
	check := func(err error) {
		if err != nil {
			c.T().Fatal(err)
		}
	}
	keys, err := os.Open(filepath.Join(c.WorkDir, "key"))
	check(err)
	defer keys.Close()
	ids, err := age.ParseIdentities(keys)
	check(err)
	return func(name string) (*state.State, archive.Manifest) {
		f, err := os.Open(filepath.Join(c.WorkDir, name))
		check(err)
		defer f.Close()
		r, err := age.Decrypt(f, ids...)
		check(err)
		st, m, err := backup.Read(r)
		check(err)
		return st, m
	}
}
