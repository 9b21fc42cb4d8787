package bench

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	paintTarget    = 200 * time.Millisecond
	transferTarget = 100_000 // bytes
)

// BenchmarkDashboard measures every page in Chromium with an empty cache: the time to the first contentful paint, the time
// until the heading of the content is painted, and the transferred bytes.
// The cluster has 500 services in 100 stacks, with 900 tasks on 100 nodes. The nodes run the
// daemon's code in this process, with a simulated container runtime and network.
func BenchmarkDashboard(b *testing.B) {
	needs.Programs(b, "chromium")
	selected := regexp.MustCompile(os.Getenv("MUSTER_PAGES"))
	host := &nodes.New(b, 1).Clients[0].Namespace
	c := cluster.Start(b, cluster.Config{Managers: 3, Idle: 97, Mixed: true, KeepStats: true})
	link := serveDashboard(b, c, host)
	home, _, _ := strings.Cut(link, "/login")
	tab := browser.Start(b, host)
	tab.Open(link)
	tab.Click("button")
	tab.AwaitText("h1", "Overview")
	if browser.ScreenshotDir() != "" {
		for _, p := range tab.Crawl(home+"/", 1).Largest() {
			if !selected.MatchString("empty-" + p.Name()) {
				continue
			}
			tab.Open(p.URL)
			tab.AwaitContent()
			tab.Screenshots("empty-" + p.Name())
		}
	}
	tab.Open(home + "/account") // keep the browser on a page without live updates while the cluster is filled
	fillCluster(b, c)

	site := tab.Crawl(home+"/", 3)
	tab.DisableCache()
	var slowest time.Duration
	var contents []time.Duration
	var largest float64
	for _, p := range site.Largest() {
		if !selected.MatchString("500-" + p.Name()) {
			continue
		}
		paint, content, response, size := measurePage(tab, site.Pages[p.Route][0].URL) // the first link has the default filters
		slowest, contents, largest = max(slowest, paint), append(contents, content), max(largest, size)
		note := ""
		if content > paintTarget || size > transferTarget {
			note = "  above the target"
		}
		// Print to stdout, because the log of a benchmark is cut off after ten lines.
		fmt.Printf("%-32s paint %4d ms  content %4d ms  response %4d ms  %5.1f KB%s\n",
			p.Route, paint.Milliseconds(), content.Milliseconds(), response.Milliseconds(), size/1000, note)
		tab.Screenshots("500-" + p.Name())
	}
	b.ReportMetric(slowest.Seconds(), "max-paint-s")
	if len(contents) > 0 {
		b.ReportMetric(median(contents).Seconds(), "median-content-s")
		b.ReportMetric(slices.Max(contents).Seconds(), "max-content-s")
	}
	b.ReportMetric(largest/1000, "max-KB")
}

// serveDashboard starts a dashboard on the host, and returns a sign-in link.
func serveDashboard(b *testing.B, c *cluster.Cluster, host *nodes.Namespace) string {
	b.Helper()
	// Like a daemon's dashboard, this dashboard sends all calls over one connection.
	conn, err := client.NewConn(func(ctx context.Context) (net.Conn, error) { return cluster.DialSocket(ctx, c.Nodes["m1"]) })
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	addr := netip.MustParseAddrPort("0.0.0.0:2378")
	server, err := dashboard.New(dashboard.Config{
		Addr: addr, StateDir: b.TempDir(), Hostname: "localhost", Users: true, Log: slog.New(slog.DiscardHandler),
		Connect: func() (grpc.ClientConnInterface, error) { return conn, nil },
	})
	if err != nil {
		b.Fatal(err)
	}
	l, err := host.Listen(b.Context(), addr.String())
	if err != nil {
		b.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(b.Context(), l); err != nil {
			b.Error(err)
		}
	})
	b.Cleanup(serving.Wait)
	return server.Link(session.Admin, "127.0.0.1").GetUrl()
}

// measurePage returns the median times of several loads, and the bytes of the last one.
func measurePage(tab *browser.Browser, url string) (paint, content, response time.Duration, size float64) {
	const paintScript = `performance.getEntriesByName("first-contentful-paint")[0]?.startTime`
	const contentScript = `new Promise(resolve =>
		new PerformanceObserver(list => resolve(list.getEntries()[0].startTime)).observe({type: "element", buffered: true}))`
	const responseScript = `performance.getEntriesByType("navigation").map(e => e.responseEnd - e.requestStart)[0]`
	// Count the size of a live page twice. The page's event stream starts by sending the page again, but the browser
	// has no performance entry for an open stream.
	const sizeScript = `performance.getEntries().reduce((sum, e) =>
		sum + (e.transferSize ?? 0) * (e.entryType == "navigation" && $("#live") ? 2 : 1), 0)`
	measure := func(script string) time.Duration {
		return time.Duration(tab.Eval(script).(float64) * float64(time.Millisecond))
	}
	var paints, contents, responses []time.Duration
	for range rounds {
		tab.Open(url)
		contents = append(contents, measure(contentScript))
		tab.Await(paintScript)
		tab.AwaitContent()
		paints, responses = append(paints, measure(paintScript)), append(responses, measure(responseScript))
	}
	return median(paints), median(contents), median(responses), tab.Eval(sizeScript).(float64)
}

// teamStack is a format string. Its arguments are the stack's name and the image tag of the service "api".
const teamStack = `x-resources: &resources
  reservations: {cpus: "2", memory: 2G}
  limits: {cpus: "4", memory: 4G}
services:
  web:
    image: nginx:1.29
    configs: [nginx]
    deploy: {replicas: 3, resources: *resources}
    x-muster: {routes: [{host: %[1]s.example.org, port: 80, tls: internal}]}
  api:
    image: registry.example.org/%[1]s/api:%[2]s
    environment: {DATABASE_URL: "postgres://db/%[1]s"}
    secrets: [password]
    deploy: {replicas: 3, resources: *resources, update_config: {delay: 10m}}
  worker:
    image: registry.example.org/%[1]s/worker:1.4
    deploy: {replicas: 2, resources: *resources}
  db:
    image: postgres:17
    secrets: [password]
    volumes: [data:/var/lib/postgresql/data]
    deploy: {resources: *resources}
  migrate:
    image: migrate:4
    deploy: {mode: replicated-job}
volumes: {data: {}}
secrets: {password: {file: content}}
configs: {nginx: {file: content}}
`

// fillCluster joins the idle nodes and deploys the stacks. One stack is left in a rollout, and one in a crash loop.
func fillCluster(b *testing.B, c *cluster.Cluster) {
	b.Helper()
	for _, n := range c.Nodes {
		if n.ID == "" {
			if err := n.Join(b.Context(), &nodepb.JoinClusterRequest{Token: c.Tokens.Worker}); err != nil {
				b.Fatal(err)
			}
		}
	}
	// Keep the tasks of the crash loop, because events link to them.
	mustMuster(b, c, "swarm", "update", "--task-history-limit", "100")
	c.WorkDir = b.TempDir()
	writeFiles(b, c.WorkDir, map[string]string{"content": "worker_processes 2;\n"})
	c.Script("migrate:4", executortest.Behaviour{ExitAtOnce: true})
	c.Script("registry.example.org/shop/api:2.0", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 1}})
	teams := []string{"shop", "billing", "search", "accounts", "blog", "mail", "media", "reports", "support", "wiki"}
	for _, environment := range []string{"", "-staging", "-dev", "-eu", "-us", "-asia", "-qa", "-demo", "-next", "-test"} {
		var deploys sync.WaitGroup
		for _, team := range teams {
			deploys.Go(func() {
				deployTeam(b, c, team+environment, "1.4")
				mustMuster(b, c, "user", "create", "--role", "deployer,stack="+team+environment, team+environment+"-ci")
			})
		}
		if deploys.Wait(); b.Failed() {
			b.FailNow()
		}
	}
	c.Eventually("the last stack", func() bool { return len(c.Serving("wiki-test_api")) == 3 })
	for i, team := range teams {
		cluster.SetUsage(c, team+"_api", cluster.Usage{Cores: 0.3 * float64(i+2), MemoryBytes: 3 << 29, Received: 9e5, Sent: 4e6})
	}
	deployTeam(b, c, "billing", "1.5")
	deployTeam(b, c, "shop", "2.0")
	c.Eventually("the crash loop", func() bool { return len(c.Tasks("shop_api")) > 6 })
}

func deployTeam(b *testing.B, c *cluster.Cluster, stack, tag string) {
	b.Helper()
	writeFiles(b, c.WorkDir, map[string]string{stack + ".yaml": fmt.Sprintf(teamStack, stack, tag)})
	mustMuster(b, c, "stack", "deploy", "--detach", "-c", stack+".yaml", stack)
}

func mustMuster(b *testing.B, c *cluster.Cluster, args ...string) {
	b.Helper()
	if out := c.Nodes["m1"].Muster(b.Context(), args...); out.Status != 0 {
		b.Fatalf("%s: %+v", args, out)
	}
}
