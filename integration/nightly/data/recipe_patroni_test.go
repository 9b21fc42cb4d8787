package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/internal/wait"
)

// patroniTimeout limits each wait for the database.
const patroniTimeout = 3 * time.Minute

// TestPatroniRecipe deploys docs/recipes/patroni. A client inserts rows during a power cut of the primary's node and a
// rolling update of all services. Every member must then have every acknowledged row.
func TestPatroniRecipe(t *testing.T) {
	needs.Programs(t, "openssl")
	t.Parallel()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 3, Disk: 4 << 30}), t, 3)
	image := story.RecipeImage(t, "patroni", "patroni:15")
	// The packages' installation scripts would compile the Python modules. Without a cache, every start compiles them.
	image.Config.Env = append(image.Config.Env, "PYTHONPYCACHEPREFIX=/data/pycache")
	c.Load(image)
	story.LogServicesOnFailure(t, c.Nodes[0], "db_etcd", "db_primary", "db_postgres")
	password := strings.TrimSpace(story.FollowRecipe(t, c.Nodes[0], "guides/high-availability.md", "patroni"))

	victim := patroniPrimary(t, c)
	survivor := c.Nodes[(slices.Index(c.Nodes, victim)+1)%len(c.Nodes)]
	survivor.MustMuster("service", "create", "-q", "--name", "app", "--init", "--network", "db_clients",
		"--constraint", "node.hostname=="+survivor.Name, "--no-resolve-image", "patroni:15", "sleep", "inf")
	w := startRowWriter(t, nodes.NamespaceOfTask(survivor, c.Running(survivor, "app")[0].ID), password)
	w.await("the deploy")

	victim.Kill()
	w.await("a power cut of the primary's node")
	victim.Start()
	c.Eventually("the old primary to rejoin", patroniTimeout, func() error {
		return w.expect("select count(*) from pg_stat_replication where sync_state = 'sync'", "2")
	})
	c.AwaitRunning("db_postgres", 3)
	w.await("the node's return")

	before := fleet.IDs(c.Running(survivor, "db_postgres"))
	survivor.MustMuster("stack", "restart", "--detach", "db")
	for _, service := range []string{"db_etcd", "db_primary", "db_postgres"} {
		// On a busy host, the update takes longer than MustMuster waits.
		if out, err := survivor.MusterCommand(t.Context(), "service", "wait", "--timeout", "10m", service).CombinedOutput(); err != nil {
			t.Fatalf("wait for %s: %v\n%s", service, err, out)
		}
	}
	w.await("a rolling update")
	if now := fleet.IDs(c.Running(survivor, "db_postgres")); len(now) != 3 || slices.ContainsFunc(now, func(id string) bool { return slices.Contains(before, id) }) {
		t.Errorf("the tasks are %v after the update, want three replacements for %v", now, before)
	}

	acknowledged := w.stop()
	for slot := 1; slot <= 3; slot++ {
		c.Eventually(fmt.Sprintf("member %d to have all %d rows", slot, len(acknowledged)), patroniTimeout, func() error {
			r := survivor.Muster("exec", fmt.Sprint("db_postgres.", slot), "psql", "-Atc", "select id from ledger")
			stored := strings.Fields(r.Stdout)
			if lost := slices.DeleteFunc(slices.Clone(acknowledged), func(id string) bool { return slices.Contains(stored, id) }); len(lost) > 0 {
				return fmt.Errorf("the rows %v are missing: %s", lost, r.Stderr)
			}
			return nil
		})
	}
	t.Logf("every member has all %d acknowledged rows", len(acknowledged))
}

// patroniPrimary returns the node of the member that accepts writes.
func patroniPrimary(t *testing.T, c *fleet.Fleet) *nodes.Node {
	t.Helper()
	for _, task := range c.Running(c.Nodes[0], "db_postgres") {
		if c.Nodes[0].MustMuster("exec", task.ID, "psql", "-Atc", "select pg_is_in_recovery()") == "f\n" {
			return c.Nodes[slices.IndexFunc(c.Nodes, func(n *nodes.Node) bool { return n.Name == task.Node })]
		}
	}
	t.Fatal("no member is the primary")
	return nil
}

// rowWriter inserts numbered rows through db_primary, and reconnects after each error.
type rowWriter struct {
	t      *testing.T
	config *pgconn.Config
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu           sync.Mutex
	acknowledged []string
	lastCommit   time.Time
	longestGap   time.Duration // between two commits, since the last await
	lastErr      error
}

func startRowWriter(t *testing.T, from *nodes.Namespace, password string) *rowWriter {
	t.Helper()
	config, err := pgconn.ParseConfig("postgresql://postgres:" + password + "@db_primary/postgres?target_session_attrs=read-write&sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	config.DialFunc = from.Dial
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) {
		addrs, _, err := fleet.LookUp(from, host)
		return addrs, err
	}
	ctx, cancel := context.WithCancel(t.Context())
	w := &rowWriter{t: t, config: config, cancel: cancel, lastCommit: time.Now()}
	w.wg.Go(func() { w.run(ctx) })
	t.Cleanup(func() { w.stop() })
	return w
}

func (w *rowWriter) run(ctx context.Context) {
	var conn *pgconn.PgConn
	insert := func(id string) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if conn == nil {
			if conn, err = pgconn.ConnectConfig(ctx, w.config); err != nil {
				return err
			}
		}
		if _, err = conn.Exec(ctx, "create table if not exists ledger (id int); insert into ledger values ("+id+")").ReadAll(); err != nil {
			_ = conn.Close(ctx)
			conn = nil
		}
		return err
	}
	for i := 1; wait.Sleep(ctx, 50*time.Millisecond); i++ {
		id := strconv.Itoa(i)
		w.record(id, insert(id))
	}
	if conn != nil {
		_ = conn.Close(ctx)
	}
}

func (w *rowWriter) record(id string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.lastErr = err
		return
	}
	w.acknowledged = append(w.acknowledged, id)
	w.longestGap = max(w.longestGap, time.Since(w.lastCommit))
	w.lastCommit = time.Now()
}

// await waits for twenty more commits, and logs the longest outage since the previous call.
func (w *rowWriter) await(event string) {
	w.t.Helper()
	w.mu.Lock()
	want := len(w.acknowledged) + 20
	w.mu.Unlock()
	nodes.Eventually(w.t, "commits after "+event, patroniTimeout, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acknowledged) < want {
			return errors.Join(errors.New("too few commits"), w.lastErr)
		}
		w.t.Logf("%s stopped writes for at most %.1f s", event, w.longestGap.Seconds())
		w.longestGap = 0
		return nil
	})
}

// expect runs a query for one value on a new connection, and returns an error unless the value is want.
func (w *rowWriter) expect(query, want string) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, w.config)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	results, err := conn.Exec(ctx, query).ReadAll()
	if err != nil {
		return err
	}
	if got := string(results[0].Rows[0][0]); got != want {
		return fmt.Errorf("%s: got %s, want %s", query, got, want)
	}
	return nil
}

// stop returns the IDs of the acknowledged rows.
func (w *rowWriter) stop() []string {
	w.cancel()
	w.wg.Wait()
	return w.acknowledged
}
