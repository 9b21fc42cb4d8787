package data

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestBackup takes backups of real daemons, by command, by schedule and without a quorum.
func TestBackup(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "age")
	c, dir := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2}), t, 2), t.TempDir()
	leader, follower := c.Nodes[0], c.Nodes[1]
	at := func(name string) string { return filepath.Join(dir, name) }
	leader.MustMuster("swarm", "backup", "keygen", at("key"))
	leader.MustMuster("network", "create", "back")
	// check decrypts a file with age, and then reads the result with muster.
	check := func(file, want string) {
		t.Helper()
		if info, err := os.Stat(file); err != nil || info.Mode() != 0o600 {
			t.Fatalf("%s: %v, %v; want mode 0600", file, info, err)
		}
		if out, err := exec.Command("age", "--decrypt", "-i", at("key"), "-o", at("archive"), file).CombinedOutput(); err != nil {
			t.Fatalf("age: %v: %s", err, out)
		}
		got := follower.MustMuster("swarm", "backup", "inspect", "--format", "{{.Objects.Nodes}} {{.Objects.Networks}} {{.Stale}}", at("archive"))
		if strings.TrimSpace(got) != want {
			t.Errorf("%s contains %q, want %q", file, got, want)
		}
	}

	follower.MustMuster("swarm", "backup", "-R", at("key.pub"), at("manual.age"))
	check(at("manual.age"), "2 2 false")

	follower.MustMuster("swarm", "backup", "schedule", "set", "-R", at("key.pub"), "--schedule", "@every 2s", "--keep", "1", at("scheduled"))
	first, _ := filepath.Glob(at("scheduled/*.age"))
	nodes.Eventually(t, "a second backup to replace the first", 30*time.Second, func() error {
		if now, _ := filepath.Glob(at("scheduled/*.age")); len(first) == 0 || len(now) != 1 || now[0] == first[0] {
			return fmt.Errorf("first %q, now %q", first, now)
		}
		return nil
	})

	leader.KillDaemon()
	follower.KillDaemon()
	last, _ := filepath.Glob(at("scheduled/*.age"))
	check(last[0], "2 2 false")
	follower.Start()
	follower.MustMuster("swarm", "backup", "--stale", "-R", at("key.pub"), at("stale.age"))
	check(at("stale.age"), "2 2 true")
}
