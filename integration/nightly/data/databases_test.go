package data

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestDatabasesKeepTheirData checks that writes acknowledged by PostgreSQL and redis survive an
// update, a power failure and a move to another node.
func TestDatabasesKeepTheirData(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	manager, worker := c.Nodes[0], c.Nodes[1]
	muster := func(line string) { t.Helper(); manager.MustMuster(strings.Fields(line)...) }
	c.Load(pack.Redis("redis:latest"))
	c.Load(pack.Postgres("postgres:latest"))
	muster("node update --availability pause " + manager.Name)
	muster("service create -d --name db --mount source=db,target=/var/lib/postgresql/data postgres:latest")
	muster("service create -d --name cache --keep-image-volumes redis:latest redis-server --appendonly yes --appendfsync always")

	// Each step is written to both databases, which must then contain all steps so far. The write is idempotent,
	// so it is retried until the databases are up.
	var steps []string
	survived := func(step string, on *nodes.Node) {
		t.Helper()
		steps = append(steps, step)
		for _, db := range []struct{ process, script string }{
			{"redis-server", `redis-cli zadd steps %d %s >/dev/null && redis-cli zrange steps 0 -1`},
			{"postgres -c", `/usr/lib/postgresql/*/bin/psql -h /tmp -U postgres -qtA -c "set client_min_messages = error;
				create table if not exists steps (n int primary key, name text);
				insert into steps values (%d, '%s') on conflict do nothing; select name from steps order by n"`},
		} {
			c.Eventually(db.process+" after "+step, 2*time.Minute, func() error {
				pids := c.PIDs(db.process)[on.Name]
				if len(pids) == 0 {
					return fmt.Errorf("the database is not running on %s", on.Name)
				}
				out, err := c.Inside(on, db.process).Run(t.Context(), "sh", "-c", fmt.Sprintf(db.script, len(steps), step))
				if err == nil && !slices.Equal(strings.Fields(out), steps) {
					err = fmt.Errorf("the database contains %q, want %q", out, steps)
				}
				return err
			})
		}
	}
	survived("create", worker)
	muster("node update --availability active " + manager.Name)

	muster("service update -q --update-monitor 100ms --env-add VERSION=2 db")
	muster("service update -q --update-monitor 100ms --env-add VERSION=2 cache")
	survived("update", worker)

	worker.Kill()
	c.Eventually("the node to be marked down", time.Minute, func() error {
		if out := manager.MustMuster("volume", "ls"); !strings.Contains(out, "(down)") {
			return errors.New(out)
		}
		return nil
	})
	worker.Start()
	c.AwaitRunning("db", 1)
	c.AwaitRunning("cache", 1)
	survived("reboot", worker)

	muster("volume move --to " + manager.Name + " " + manager.MustMuster("volume", "ls", "-q"))
	survived("move", manager)
	if left, _ := filepath.Glob(filepath.Join(worker.StateDir(), "volumes", "[a-z]*")); len(left) > 0 {
		t.Errorf("the old node still has %q", left)
	}
}
