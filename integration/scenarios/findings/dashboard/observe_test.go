package dashboard_test

import (
	"context"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestUsageWarningsEventsAndLogs(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true, KeepStats: true, Faults: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin, viewer := visitor.WithLink(c, session.Admin), visitor.WithLink(c, session.Viewer)
		viewer.Expect("GET /", 200, "No service or node needs attention", `CPU 128 cores used 0 \(0%\) reserved 0 \(0%\)`)
		scoped := visitor.AsUser(c, "ci-a", "deployer,stack=a")
		cluster.SetUsage(c, "a_web", cluster.Usage{Cores: 2, MemoryBytes: 1 << 30})
		cluster.SetUsage(c, "billing", cluster.Usage{Cores: 16, MemoryBytes: 8 << 30})
		runOnM1(ctx, c,
			"service create --name a_web --label com.docker.stack.namespace=a --replicas 2 --reserve-cpu 4 --limit-memory 2g --mount source=a_cache,target=/c nginx:1",
			"service create --name billing --constraint node.hostname==w1 --reserve-cpu 32 --reserve-memory 56g --mount source=ledger,target=/d nginx:1")
		warning := "service billing: dial tcp 198.51.100.7:514: <b>refused</b>"
		c.Nodes["w1"].Warning.Store(&warning)
		time.Sleep(5 * time.Minute)

		checkUsageAndWarnings(t, viewer, scoped)
		checkDrainPrompt(t, admin)
		checkLogs(t, viewer, scoped)
		checkEvents(ctx, c, admin, viewer, scoped)
		checkSlowAndDeadNode(c, viewer)
	})
}

func checkUsageAndWarnings(t *testing.T, viewer, scoped *visitor.Visitor) {
	t.Helper()
	const warning = `warning node-warning node w1 Jan 01 .* log drivers: service billing: .*&lt;b&gt;refused`
	viewer.Expect("GET /", 200, warning, "Nodes healthy 1 of 2", "!No service or node needs",
		`CPU 128 cores used 20 \(16%\) reserved 40 \(31%\) Memory 128GiB used 10GiB \(8%\) reserved 56GiB \(44%\)`)
	viewer.Expect("GET /nodes", 200, warning, `w1 node warning .* used 18 \(28%\) reserved 36 \(56%\) .* m1 ready .* used 2 \(3%\)`, "Tasks: running starting")
	viewer.Expect("GET /nodes?q=refused", 200, "w1 node warning", "!m1 ready")
	viewer.Expect("GET /nodes?q=nothing", 200, "No node matches")
	viewer.Expect("GET /nodes/w1", 200, warning, `Memory 64GiB used 9GiB \(14%\) reserved 56GiB \(88%\)`, `billing\.1 running`)
	viewer.Expect("GET /nodes/w1/stats", 200, "Memory 1GiB a_web 8GiB billing")
	viewer.Expect("GET /services/a_web/stats?range=5m", 200, `CPU 400\.0% used Memory 2GiB used 4GiB limit`, `as tables .* 400\.0% .* 2GiB 4GiB`)
	viewer.Expect("GET /events", 200, "node w1 problem reported .*198.51.100.7")
	for path, want := range map[string]string{
		"/":                         `warning \S+ node w1 .* log drivers: .* used 4 \(3%\) reserved 8 \(6%\) .* in your scope`,
		"/nodes":                    `w1 node warning .* used 2 \(3%\) reserved 4 \(6%\)`,
		"/nodes/w1":                 `log drivers: .* used 1GiB \(2%\) reserved 0B`,
		"/nodes/w1/stats":           "Memory 1GiB",
		"/nodes/w1/events?show=all": "node w1 update",
		"/events":                   "node w1 problem reported",
	} {
		// Search the raw HTML, because attributes such as a task's title could also leak data.
		if leak := regexp.MustCompile(`billing|ledger|198\.51|Drain|nodes/\w+/why`).FindString(scoped.Expect("GET "+path, 200, want).Body.String()); leak != "" {
			t.Errorf("%s shows %q to a scoped user", path, leak)
		}
	}
}

func checkDrainPrompt(t *testing.T, admin *visitor.Visitor) {
	t.Helper()
	page := html.UnescapeString(admin.Expect("GET /nodes/w1", 200, "Pause Drain").Body.String())
	want := `(?s)data-confirm="Drain w1\?\nIts tasks \(2\).* stay down [^•]*• volume ledger \(service billing\)\n\n[^•]*separate copy[^•]*• volume a_cache \(service a_web\)"`
	if !regexp.MustCompile(want).MatchString(page) {
		t.Errorf("want %s in %s", want, page)
	}
}

func checkLogs(t *testing.T, viewer, scoped *visitor.Visitor) {
	t.Helper()
	page := viewer.Expect("GET /services/a_web/logs?q=FROM+W&case=ignore&tail=5", 200, "Download all matching lines", "!from m1").Body.String()
	for _, want := range []string{"hello <mark>from w</mark>1", `href="/services/a_web/logs/download?case=ignore&amp;q=FROM&#43;W"`} {
		if !strings.Contains(page, want) {
			t.Errorf("want %s in %s", want, page)
		}
	}
	viewer.Expect("GET /services/a_web/logs?q=FROM", 200, "No lines match")
	file := scoped.Expect("GET /services/a_web/logs/download", 200, `Z a_web\.\d \| hello from m1`, "hello from w1")
	if got := file.Header().Get("Content-Disposition"); !regexp.MustCompile(`^attachment; filename=a_web-\d{8}-\d{6}\.log$`).MatchString(got) {
		t.Errorf("Content-Disposition is %q", got)
	}
	viewer.Expect("GET /services/a_web/logs/download?q=w1", 200, "hello from w1", "!m1")
	for _, path := range []string{"/services/a_web/logs", "/services/a_web/logs/download"} {
		viewer.Expect("GET "+path+"?q=a(", 400, "must be a regular expression .*missing closing")
		viewer.Expect("GET "+path+"?case=x", 400, "must be ignore")
		viewer.Expect("GET "+path+"?since=1m&until=1h", 400, "must not be later")
	}
	viewer.Expect("GET /services/nothing/logs/download", 404)
	scoped.Expect("GET /services/billing/logs/download", 403, "!hello")
}

func checkEvents(ctx context.Context, c *cluster.Cluster, admin, viewer, scoped *visitor.Visitor) {
	victim := c.Serving("billing")[0]
	c.Nodes["w1"].Runtime.End(victim.GetId(), executor.Exit{Code: 137, OOMKilled: true})
	time.Sleep(time.Minute)
	viewer.Expect("GET /services/billing/events", 200, `Details \w+ \d+ \S+ task billing\.1 failed node/w1 .*exit code 137.* service billing created root@m1`,
		"!task billing.* task billing|preparing|manager/fill")

	// A crash loop and routine events follow the failure.
	c.Script("broken:1", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 3}})
	runOnM1(ctx, c, "service create -d --name loop --replicas 2 broken:1", "service create --name many --replicas 35 nginx:1", "service scale many=0")
	time.Sleep(time.Minute)
	admin.Expect("POST /services/a_web/restart", 200)
	time.Sleep(time.Minute)
	viewer.Expect("GET /events?tail=1&show=notable&q=event=die+service=billing+service=many", 200, `task billing\.1 failed`)
	viewer.Expect("GET /events?tail=3&show=notable&q=type=task", 200, `loop\.\d failed .* and \d+ more in this service .* billing\.1 failed`, "!service many|loop.* loop")
	viewer.Expect("GET /", 200, `Errors 1 .* Services healthy 2 of 4 .* error exits-at-once service loop`, `Recent failures and actions .* billing\.1 failed`,
		"service many scaled root@m1 .*replicas 35 → 0", "service a_web restarted dashboard:admin", "!restarted .* restarted|user ci-a")
	viewer.Expect("GET /events?show=all", 200, "task .* preparing", "!billing")
	viewer.Expect("GET /events?q=event=start+service=billing", 200, `task billing\.1 start`)
	viewer.Expect("GET /events?show=some", 400, "must be notable or all")
	viewer.Expect("GET /events?show=notable&q=type=nothing", 400, "type must be one of")
	scoped.Expect("GET /", 200, "service a_web restarted dashboard:admin", "!billing|loop|many")
	if page := admin.Expect("GET /events?q=type=volume+type=user", 200).Body.String(); !strings.Contains(page, `href="/users/ci-a"`) {
		c.T().Errorf("no link to the user in %s", page)
	}
	runOnM1(ctx, c, "service rm loop many")
}

func checkSlowAndDeadNode(c *cluster.Cluster, viewer *visitor.Visitor) {
	time.Sleep(time.Minute)
	c.Nodes["w1"].Faults.Set(func(f *cluster.Condition) { f.Delay = 200 * time.Millisecond })
	for path, want := range map[string]string{
		"/": "1 of 2 nodes have reported", "/nodes": "used unknown reserved 36", "/nodes/w1": "used unknown", "/nodes/w1/stats": "have not responded yet",
	} {
		start := time.Now()
		if viewer.Expect("GET "+path, 200, want); time.Since(start) > 150*time.Millisecond {
			c.T().Errorf("%s took %s with a slow node", path, time.Since(start))
		}
	}
	live := viewer.Follow("/nodes/w1")
	live.Await(2*time.Second, `CPU 64 cores used 18 `)
	c.Nodes["w1"].Faults.Clear()
	c.Crash(c.Nodes["w1"])
	live.Await(time.Minute, `w1 down; .* error \S+ node w1`)
	viewer.Expect("GET /", 200, "Nodes healthy 1 of 2", `error \S+ node w1`, "CPU 64 cores", "node w1 down", "!have reported")
	viewer.Expect("POST /logout", 200)
	live.Await(time.Second, "^closed")
}
