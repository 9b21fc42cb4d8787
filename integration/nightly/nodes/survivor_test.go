package nodes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestTwoServersLoseTheManager follows the procedure for a database on the only manager, without a cluster backup.
func TestTwoServersLoseTheManager(t *testing.T) {
	t.Parallel()
	c, engine := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2, Disk: 2 << 30}), t, 1), database.SQLite()
	manager, survivor := c.Nodes[0], c.Nodes[1]
	c.Load(engine.Image)
	deploy := func(on *nodes.Node) *database.DB {
		on.MustMuster("service", "create", "-q", "--name", "db", "--constraint", "node.role==manager", "--mount", "source=db,target="+engine.Dir, engine.Image.Name)
		return engine.In(t, on, "db")
	}
	db := deploy(manager)
	db.Init()
	writer := db.Write()
	committed, since := writer.Committed(), time.Now()
	manager.MustMuster("volume", "update", "--standby", survivor.Name, "--standby-interval", "5s", "db")
	story.AwaitStandbyRound(c, "db", since)
	manager.Kill()
	writer.Stop()

	if r := survivor.Muster("swarm", "leave", "--force"); r.Exit != 0 || !strings.Contains(r.Stderr, `"muster volume standby restore db"`) {
		t.Fatalf("the leave does not name the standby: %+v", r)
	}
	if out := survivor.MustMuster("volume", "standby", "ls", "-q"); out != "db\n" {
		t.Fatalf("the standbys are %q", out)
	}
	survivor.MustMuster("swarm", "init", "--advertise-addr", survivor.Addr.String())
	c.Eventually("the finding", fleet.Converge, func() error {
		if r := survivor.Muster("findings", "--format", "json"); !strings.Contains(r.Stdout, "standby-orphaned") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	survivor.MustMuster("volume", "standby", "restore", "db")
	deploy(survivor).Check(committed)
}

// TestBackupsOnASmallDisk lets a volume outgrow its staging copy, and backs it up with restic while its service is stopped.
func TestBackupsOnASmallDisk(t *testing.T) {
	t.Parallel()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 1, Disk: 400 << 20}), t, 1)
	n, dir := c.Nodes[0], t.TempDir()
	c.Load(pack.Busybox("busybox:latest"))
	n.MustMuster("service", "create", "-q", "--name", "db", "--mount", "source=db,target=/d", "busybox", "sh", "-c", story.FailoverWriter)
	fill := func(percent int) {
		n.MustMuster("exec", "db", "sh", "-ec", fmt.Sprintf(`set -- $(df -Pk /d | tail -1); head -c $((($3 + $4) * %d / 100 * 1024)) /dev/urandom >>/d/rows; sync`, percent))
	}
	fill(25)
	n.MustMuster("swarm", "backup", "keygen", dir+"/key")
	n.MustMuster("swarm", "backup", "schedule", "set", "--volumes", "-R", dir+"/key.pub", dir+"/backups")
	fill(15)
	c.Eventually("the warning", fleet.Converge, func() error {
		if r := n.Muster("findings", "--format", "json"); !strings.Contains(r.Stdout, "staging-space-low") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	fill(10)
	if r := n.Muster("volume", "backups", "create", "db"); r.Exit == 0 || !strings.Contains(r.Stderr, "stop its writers") {
		t.Fatalf("a backup without space: %+v", r)
	}
	fill(30)
	n.MustMuster("service", "scale", "db=0")
	c.Eventually("the backup of the stopped volume", fleet.Converge, func() error {
		if r := n.Muster("volume", "backups", "create", "db"); r.Exit != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	n.MustMuster("volume", "backups", "check", "db")
}
