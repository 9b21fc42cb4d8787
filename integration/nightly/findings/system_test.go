package findings

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestEventsDiskUsageAndPrune checks that a manager reports the events and disk usage of real containers on
// another node, and prunes images on both nodes.
func TestEventsDiskUsageAndPrune(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	m, w := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"), m)
	spare := pack.Busybox("spare:1")
	spare.Config.Env = append(spare.Config.Env, "SPARE=1") // different content
	c.Load(spare, m)
	// await waits until each pattern matches a line of the command's output.
	await := func(command string, patterns ...string) {
		t.Helper()
		c.Eventually(command, fleet.Converge, func() error {
			out := m.MustMuster(strings.Fields(command)...)
			for _, p := range patterns {
				if !regexp.MustCompile("(?m)" + p).MatchString(out) {
					return fmt.Errorf("no match for %q:\n%s", p, out)
				}
			}
			return nil
		})
	}
	m.MustMuster("service", "create", "-d", "--name", "app", "--constraint", "node.hostname=="+w.Name, "--restart-condition", "none",
		"--mount", "source=data,target=/data", "--mount", "type=volume,target=/own", "busybox:latest", "sh", "-c",
		`head -c 1100000 /dev/urandom >/file; cat /file /file >/data/a; ln /data/a /data/b; cat /file /data/a >/own/a; echo hello
		 until [ -e /data/stop ]; do sleep 0.1; done; exit 42`)
	await("system df -v",
		`^container +app.1 +`+w.Name+` +1\.\d+MB +active$`, `^volume +data +`+w.Name+` +2\.\d+MB +active$`,
		`^volume +app.1 +`+w.Name+` +3\.\d+MB +active$`, `^log +app.1 `,
		`^image +busybox:latest +`+m.Name+` .* kept$`, `^image +spare:1 +`+w.Name+` .* unused$`)
	if size := m.MustMuster("inspect", "--size", "-f", "{{.SizeRw}}", "app.1"); !regexp.MustCompile(`^1\d{6}\n`).MatchString(size) {
		t.Errorf("the task has written %q bytes, want 1.1 MB", size)
	}
	await("inspect -f {{.Id}}{{.RepoTags}} spare:1", `^sha256:\w+\[spare:1\]$`)

	if err := os.WriteFile(filepath.Join(w.StateDir(), "volumes", "data", "_data", "stop"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if code := m.MustMuster("wait", "app.1"); code != "42\n" {
		t.Errorf("wait printed %q", code)
	}
	await("events --no-follow", ` image load .*name=spare:1`, ` image pull .*name=spare:1, node.name=`+w.Name)

	// From here on only the service's history references busybox.
	m.MustMuster("service", "update", "-d", "--replicas", "0", "--no-resolve-image", "--image", "other:1", "app")
	if out := m.MustMuster("system", "prune", "--force"); strings.Contains(out, "Deleted") {
		t.Errorf("a tagged image was pruned:\n%s", out)
	}
	if out := m.MustMuster("system", "prune", "--force", "--all"); !strings.HasPrefix(out, "Deleted Images:\nspare:1\nTotal") {
		t.Errorf("want only spare:1 to be pruned:\n%s", out)
	}
	for _, n := range c.Nodes {
		if left := n.MustMuster("image", "ls", "--format", "{{.Repository}}"); left != "busybox\n" {
			t.Errorf("%s has the images %q, want only busybox", n.Name, left)
		}
	}

	m.KillDaemon()
	m.Start()
	await("events --no-follow", ` service create .*by=root@`+m.Name, ` task die .*by=node/`+w.Name+`, exitCode=42`, ` image delete .*node.name=`+w.Name)
}
