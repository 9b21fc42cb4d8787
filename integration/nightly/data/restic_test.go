package data

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// backedUpNode returns a cluster whose service has the volume db, with a backup in which the file rows is "first".
func backedUpNode(t *testing.T, cfg nodes.Config) (c *fleet.Fleet, data string) {
	t.Helper()
	needs.Runtime(t, "restic")
	c = fleet.Make(nodes.Build(t, cfg), t, 1)
	n, key := c.Nodes[0], filepath.Join(c.Dir, "backup.key")
	c.Load(pack.Busybox("busybox:latest"))
	n.MustMuster("service", "create", "--name", "db", "--init", "--mount", "src=db,dst=/data", "busybox:latest", "sleep", "1d")
	n.MustMuster("exec", "db", "sh", "-c", "echo first >/data/rows; chown 70:71 /data; chmod 700 /data")
	n.MustMuster("swarm", "backup", "keygen", key)
	n.MustMuster("swarm", "backup", "schedule", "set", "-R", key+".pub", "--schedule", "@every 3650d", filepath.Join(c.Dir, "backups"))
	n.MustMuster("volume", "backups", "create", "db")
	return c, filepath.Join(n.StateDir(), "volumes/db/_data")
}

const expectFirstBackup = `cd "$1"; test "$(cat rows) $(stat -c %u:%g:%a .)" = "first 70:71:700"`

func TestRestoreWithResticAlone(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "age")
	c, _ := backedUpNode(t, nodes.Config{Nodes: 1})
	n := c.Nodes[0]
	password := strings.TrimSpace(n.MustMuster("volume", "backups", "key", "-q", "db"))
	n.Kill()
	story.ExpectNoFileContains(t, n.Dir, password)
	here := strings.NewReplacer("/mnt/backups/CLUSTER-KEY", c.Dir+"/backups/*/", "/srv", c.Dir)
	story.MustRunAtRepoRoot(t, `export HOME=$1 PATH=$PWD/bin:$PATH`+here.Replace(manual.Commands(t, "guides/backups.md", "Restore without muster")), c.Dir)
	story.MustRunAtRepoRoot(t, expectFirstBackup, filepath.Join(c.Dir, "db/_data"))
}

func TestPowerCutDuringBackupAndRestore(t *testing.T) {
	t.Parallel()
	c, data := backedUpNode(t, nodes.Config{Nodes: 1, Disk: 2 << 30})
	n := c.Nodes[0]
	succeed := func(args ...string) {
		c.Eventually(strings.Join(args, " "), fleet.Converge, func() error { return n.MusterCommand(t.Context(), args...).Run() })
	}
	// cut runs a command, and cuts the power as soon as a large file appears below the directories.
	cut := func(dirs string, args ...string) {
		cmd := n.MusterCommand(t.Context(), args...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		story.MustRunAtRepoRoot(t, `until [ "$(find $1 -size +2M 2>/dev/null)" ]; do test $SECONDS -lt 120; sleep 0.02; done`, dirs)
		n.Kill()
		_ = cmd.Wait() // it was killed with the node
		n.Start()
	}
	sum := story.MustRunAtRepoRoot(t, `cd "$1"; head -c 150M /dev/urandom >large; sync -f .; cksum large`, data)
	cut(c.Dir+"/backups/*/volumes", "volume", "backups", "create", "db")
	succeed("volume", "backups", "create", "db")
	n.MustMuster("volume", "backups", "check", "db")

	story.MustRunAtRepoRoot(t, `cd "$1"; rm large; echo second >rows; sync -f .`, data)
	cut(n.StateDir()+"/volumes/.new-*", "volume", "backups", "restore", "-f", "db")
	succeed("exec", "db", "grep", "first", "/data/rows")
	n.Kill()
	n.Start()
	if got := story.MustRunAtRepoRoot(t, expectFirstBackup+"; cksum large", data); got != sum {
		t.Errorf("restored %s, want %s", got, sum)
	}
}

// TestComposeProjectIsRestored restores the volumes of a project on a worker: in place, and after "compose down -v".
func TestComposeProjectIsRestored(t *testing.T) {
	t.Parallel()
	bin := needs.Runtime(t, "restic", "muster-compose", "muster-container")
	dir := t.TempDir() // has the backups, so it must outlast the nodes
	c := fleet.Make(nodes.New(t, 2), t, 1)
	c.Load(pack.Busybox("busybox:latest"), c.Nodes...)
	manager := story.Workflow{T: t, Node: c.Nodes[0], Dir: dir, Bin: bin}
	worker := story.Workflow{T: t, Node: c.Nodes[1], Dir: t.TempDir(), Bin: bin}
	worker.Must(`cat >compose.yaml <<EOF && muster compose up -d && muster exec shop-db-1 sh -c 'echo saved | tee /data/rows /wal/rows'
name: shop
services:
  db: {image: "busybox:latest", init: true, command: sleep 1d, volumes: ["data:/data", "wal:/wal"]}
volumes: {data: {}, wal: {}}
EOF`)
	const expectSaved = `muster compose up -d && test "$(muster exec shop-db-1 cat /data/rows /wal/rows | xargs)" = "saved saved"`
	awaitVolumes := func(want int) {
		c.Eventually(fmt.Sprintf("the manager to list %d volumes", want), fleet.Converge, func() error {
			if got := manager.Node.MustMuster("volume", "ls"); strings.Count(got, "shop_") != want {
				return fmt.Errorf("it lists %q", got)
			}
			return nil
		})
	}
	awaitVolumes(2)
	manager.Must(`muster swarm backup keygen key && muster swarm backup schedule set --volumes -R key.pub --schedule '@every 3650d' "$PWD/backups"`)
	manager.Must("muster backup status --exit-code")
	worker.Must(`mkdir "$PWD/uploads" && muster run -d --name files -v "$PWD/uploads:/up" busybox sleep 1d`)
	manager.MustFail("muster backup status --exit-code", 1, "container files on node")
	worker.Must("muster rm -f files")

	worker.Must(`muster exec shop-db-1 sh -c 'echo mistake | tee /data/rows /wal/rows'`)
	manager.MustFail("muster volume backups restore -f shop_data", 1, "stop the container first")
	worker.Must("muster compose stop")
	manager.Must("muster volume backups restore -f shop_data")
	worker.Must(expectSaved)

	worker.Must("muster compose down -v")
	awaitVolumes(0)
	manager.Must("muster volume backups restore shop_data")
	worker.Must(expectSaved)
}
