package bench

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
)

// BenchmarkDashboard measures Chromium's time to first contentful paint and the bytes that it fetches for a page. The
// browser cache is empty, and the cluster has 500 services. Three of the services run; a tenth of the others wait for a
// node, and the rest have no replicas.
func BenchmarkDashboard(b *testing.B) {
	needs.Programs(b, "chromium")
	c := fleet.Start(b, 3, 1, "--dashboard-addr", ":2378")
	manager := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	link := strings.TrimSpace(manager.MustMuster("dashboard"))
	home, _, _ := strings.Cut(link, "/login")
	tab := browser.Start(b, &c.Clients[0].Namespace)
	tab.Open(link)
	tab.Click("button")
	tab.AwaitText("h1", "Overview")
	tab.Screenshots("0-overview")

	for _, name := range []string{"front", "back"} {
		manager.MustMuster("network", "create", name)
	}
	for _, options := range []string{"web --network front -p 8080:80/udp", "api --network front --network back", "db --network back"} {
		manager.MustMuster(strings.Fields("service create -d --replicas 2 --name " + options + " busybox:latest sleep 1d")...)
	}
	tab.AwaitText(".counts", "Tasks running 6 of 6")
	tab.Screenshots("3-overview")
	tab.Open(home + "/networks")
	tab.Screenshots("3-networks")

	tab.Open("about:blank")
	copyService(b, manager, "db", 497)
	tab.DisableCache()
	for name, path := range map[string]string{"overview": "/", "services": "/services", "networks": "/networks"} {
		const paint = `performance.getEntriesByName("first-contentful-paint")[0]?.startTime`
		const answer = `performance.getEntriesByType("navigation").map(e => e.responseStart - e.requestStart)[0]`
		measure := func(script string) time.Duration {
			return time.Duration(tab.Eval(script).(float64) * float64(time.Millisecond))
		}
		var painted, answered []time.Duration
		for range 5 {
			tab.Open(home + path)
			tab.Await(paint)
			tab.AwaitText("#live", "live")
			painted, answered = append(painted, measure(paint)), append(answered, measure(answer))
		}
		report(b, name+"-paint-s", painted)
		report(b, name+"-answer-s", answered)
		// The open event stream has no performance entry, so its size cannot be read. The stream starts by
		// resending the page, so count the page twice instead.
		const fetched = `performance.getEntries().reduce((sum, e) => sum + (e.transferSize ?? 0) * (e.entryType == "navigation" ? 2 : 1), 0)`
		b.ReportMetric(tab.Eval(fetched).(float64)/1000, name+"-KB")
		tab.Screenshots("500-" + name)
	}
}

// copyService creates the copies through the API, because running one client process per copy would take a minute.
func copyService(b *testing.B, manager *nodes.Node, name string, copies int) {
	b.Helper()
	env, closeConn := command.NewEnv(nil, os.Stdout, os.Stderr, "")
	defer func() { _ = closeConn() }()
	env.Host = "unix://" + manager.Socket()
	services, err := command.Client(env, controlpb.NewServiceServiceClient)()
	if err != nil {
		b.Fatal(err)
	}
	original, err := services.GetService(b.Context(), &controlpb.GetServiceRequest{Service: name})
	if err != nil {
		b.Fatal(err)
	}
	s := original.GetService().GetSpec()
	s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.zone==none"}}
	for i := range copies {
		if i%50 == 0 {
			s.Task.Networks[0].Network = fmt.Sprint("team", i/50)
			manager.MustMuster("network", "create", s.Task.Networks[0].Network)
		}
		s.Name, s.GetReplicated().Replicas = fmt.Sprintf("team%d-%s", i/50, id.Short(id.New())), uint32(i%10/9)
		if _, err := services.CreateService(b.Context(), &controlpb.CreateServiceRequest{Spec: s}); err != nil {
			b.Fatal(err)
		}
	}
}
