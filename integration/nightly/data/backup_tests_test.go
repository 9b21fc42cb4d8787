package data

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// backupTester runs commands on a single node with a backup destination.
type backupTester struct {
	*nodes.Node
	t *testing.T
}

func startBackupTester(t *testing.T, image pack.Image) backupTester {
	t.Helper()
	c := fleet.Start(t, 1, 1)
	c.Load(image)
	n := c.Nodes[0]
	key := filepath.Join(n.Dir, "backup.key")
	n.MustMuster("swarm", "backup", "keygen", key)
	n.MustMuster("swarm", "backup", "schedule", "set", "-R", key+".pub", "--schedule", "@every 3650d", filepath.Join(n.Dir, "backups"))
	return backupTester{n, t}
}

func (b backupTester) expect(exit int, pattern string, args ...string) {
	b.t.Helper()
	if r := b.Muster(args...); r.Exit != exit || !regexp.MustCompile(pattern).MatchString(r.Stdout+r.Stderr) {
		b.t.Fatalf("%v: %+v, want status %d and %s", args, r, exit, pattern)
	}
}

// expectTest backs up the volume db and tests that backup.
func (b backupTester) expectTest(exit int, pattern string) {
	b.t.Helper()
	b.MustMuster("volume", "backups", "create", "db")
	b.expect(exit, pattern, "volume", "backups", "test", "db")
	if left, _ := filepath.Glob(filepath.Join(b.StateDir(), "volumes", ".tasks", "test*")); len(left) > 0 {
		b.t.Fatalf("the test has left %v", left)
	}
}

// TestBackupTestOfDatabases checks that the test passes for a backup taken under writes, and fails for a truncated table
// and for an empty volume, on which both images would initialize a new database.
func TestBackupTestOfDatabases(t *testing.T) {
	t.Parallel()
	for _, e := range []database.Engine{database.Postgres(), database.MariaDB()} {
		t.Run(e.Name, func(t *testing.T) {
			t.Parallel()
			b := startBackupTester(t, e.Image)
			b.MustMuster("service", "create", "-d", "--name", "db", "--mount", "source=db,target="+e.Dir,
				"--health-cmd", "echo 'select 1;' | sql", "--health-start-period", "5m", "--health-start-interval", "200ms", e.Image.Name)
			db := e.In(t, b.Node, "db")
			db.Init()
			table := "test/accounts.ibd"
			if e.Name == "postgres" {
				var err error
				if table, err = db.Query("select pg_relation_filepath('accounts');"); err != nil {
					t.Fatal(err)
				}
			}
			writer := db.Write()
			writer.Committed()
			b.expectTest(0, "passed its test")
			b.MustMuster("volume", "update", "--backup-test", `echo 'select count(filler) from accounts;' | sql | { read n; echo "$n rows"; test "$n" = 40000; }`, "db")
			b.expectTest(0, "40000 rows\n.*passed its test")
			db.Check(writer.Stop())
			b.expect(0, "^$", "findings", "--format", "{{.Code}}")

			b.MustMuster("service", "scale", "db=0")
			data := filepath.Join(b.StateDir(), "volumes", "db", "_data")
			nodes.Eventually(t, "the database to stop", time.Minute, func() error {
				if status := b.MustMuster("volume", "ls", "--format", "{{.Status}}"); strings.Contains(status, "in use") {
					return errors.New(status)
				}
				return nil
			})
			if err := os.Truncate(filepath.Join(data, table), 1<<20); err != nil {
				t.Fatal(err)
			}
			b.expectTest(1, "failed its test: the (command|service)")
			b.expect(0, "(?s)backup-test-failed.*last output", "findings")

			b.MustMuster("run", "--rm", "--network", "none", "-v", "db:/d", e.Image.Name, "sh", "-c", "rm -rf /d/* /d/.[a-z]*")
			b.MustMuster("volume", "update", "--backup-test", "ready", "db")
			b.expectTest(1, "failed its test: the backup is empty")
		})
	}
}

// isolationCheck runs in the scratch task. It fails unless the task has its data, secret and environment, and has only
// the loopback device. It also writes to each mount.
const isolationCheck = `set -ex; test "$(cat /d/rows /w/log /run/secrets/password /etc/app.conf)" = rowloghunter2conf; test "$MODE" = primary
test "$(ls /sys/class/net/*/operstate | xargs grep -l -v down)" = /sys/class/net/lo/operstate; test -z "$(ip route)"; nc db 80 </dev/null
test -z "$(ls /cache)$(ls /host)"; for dir in /d /w /cache /host; do echo scratch >$dir/scratch; done; ! echo scratch >/etc/app.conf`

func TestBackupTestIsIsolated(t *testing.T) {
	t.Parallel()
	b := startBackupTester(t, pack.Busybox("busybox:1"))
	host, conf, secret := filepath.Join(b.Dir, "host"), filepath.Join(b.Dir, "app.conf"), filepath.Join(b.Dir, "secret")
	for path, content := range map[string]string{filepath.Join(host, "live"): "live", conf: "conf", secret: "hunter2"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	b.MustMuster("secret", "create", "password", secret)
	b.MustMuster("service", "create", "-q", "--name", "db", "--secret", "password", "-e", "MODE=primary", "-p", "8080:80", "--health-tcp", "80", "--health-interval", "1s",
		"--mount", "source=db,target=/d", "--mount", "source=wal,target=/w", "--mount", "source=cache,target=/cache,volume-label=muster.backup=off",
		"--mount", "type=bind,source="+host+",target=/host", "--mount", "type=bind,source="+conf+",target=/etc/app.conf", "busybox:1", "httpd", "-f")
	b.MustMuster("exec", "db", "sh", "-c", "printf row >/d/rows; printf log >/w/log; echo live >/cache/live")
	tasks := b.MustMuster("service", "ps", "-q", "db")
	b.MustMuster("volume", "update", "--backup", "daily", "--backup-test", isolationCheck, "db")
	b.expectTest(0, "passed its test")
	b.expect(1, "^$", "exec", "db", "grep", "-r", "scratch", "/d", "/w", "/cache", "/host", "/etc/app.conf")
	b.expect(0, "^"+tasks+"$", "service", "ps", "-q", "db")

	b.MustMuster("volume", "update", "--backup-test", "seq 5000; exit 3", "db")
	b.expect(1, "(?s)5000\n.*exited with status 3", "volume", "backups", "test", "db")
	b.MustMuster("volume", "update", "--backup-test", "no-such-program", "db")
	b.expect(1, "cannot test .*status 127", "volume", "backups", "test", "db")

	t.Log("the next daemon removes the task of a test")
	b.MustMuster("volume", "update", "--backup-test", "sleep 1234", "db")
	nodes.Eventually(t, "the command to run", time.Minute, func() error {
		_, err := b.Process("sleep", "1234")
		return err
	})
	b.MustMuster("volume", "update", "--backup-test", "off", "db")
	b.KillDaemon()
	b.Start()
	nodes.Eventually(t, "the removal of the task", time.Minute, func() error {
		left, _ := filepath.Glob(filepath.Join(b.StateDir(), "volumes", ".tasks", "test*"))
		if p, err := b.Process("sleep", "1234"); err == nil || len(left) > 0 {
			return fmt.Errorf("the process %v and the copies %v are left", p, left)
		}
		return nil
	})
}
