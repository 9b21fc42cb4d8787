package findings

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// serveRequests makes each node's proxy report the same outcomes for every route of a service, and no other traffic.
func serveRequests(c *cluster.Cluster, service string, recent, latest *scenario.Outcomes) {
	svc, _ := c.State().ServiceByName(service)
	var traffic []*routestatspb.RouteTraffic
	for _, r := range svc.GetSpec().GetRoutes() {
		requests := recent.GetServed() + recent.GetFailed() + recent.GetUnavailable()
		traffic = append(traffic, &routestatspb.RouteTraffic{
			Host: r.GetHost(), Path: "/" + strings.TrimPrefix(r.GetPath(), "/"), OwnerId: svc.GetId(), Recent: recent, Latest: latest,
			Counts: &routestatspb.Counts{Requests: requests, Outcomes: recent, Durations: []uint64{0, 0, requests}},
		})
	}
	for _, n := range c.Nodes {
		n.RouteTraffic.Store(&traffic)
	}
}

func TestMaintenancePageIsAWarning(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		scenario.RunOnM1(ctx, c, "service create -q --name shop --route shop.test,tls=off nginx:1")
		serveRequests(c, "shop", &scenario.Outcomes{Failed: 20, Maintenance: 20}, nil)
		o.AwaitFindings("route-failing:shop.test")
		o.Run(c.Nodes["m1"], "findings --exit-code", 0, "announces maintenance")
	})
}

func TestRouteIsAnErrorOnlyInAnOutage(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		expect := func(status int, text string) {
			scenario.Operator{Cluster: c}.Run(c.Nodes["m1"], "findings --exit-code", status, text)
		}
		serve := func(recent, latest *scenario.Outcomes) {
			serveRequests(c, "shop", recent, latest)
			time.Sleep(10 * time.Second)
		}
		scenario.RunOnM1(ctx, c, "service create -q --name shop --route shop.test,tls=off nginx:1")
		half := &scenario.Outcomes{Failed: 55, Served: 45}
		serve(half, half)
		expect(0, "55 of 100")
		serve(half, &scenario.Outcomes{Failed: 20})
		expect(6, "55 of 100")
		serve(&scenario.Outcomes{Failed: 67, Served: 33}, nil)
		expect(6, "67 of 100")
	})
}

func TestRouteThatNeverRespondsIsAWarning(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		scenario.RunOnM1(ctx, c, "service create -q --name shop --route shop.test,tls=off nginx:1")
		svc, _ := c.State().ServiceByName("shop")
		for served, want := range []string{"warning route-failing", ""} {
			counts := &routestatspb.Counts{Responses: []uint64{20}, Outcomes: &scenario.Outcomes{Served: uint64(served)}}
			c.Nodes["m1"].RouteTraffic.Store(&[]*routestatspb.RouteTraffic{{Host: "shop.test", Path: "/", OwnerId: svc.GetId(), Counts: counts}})
			time.Sleep(10 * time.Second)
			scenario.Operator{Cluster: c}.ExpectWorst(time.Second, want)
		}
	})
}

func TestFailingRouteIsAFinding(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		const failing = "route-failing:shop.test"
		scenario.RunOnM1(ctx, c, "service create -q --name shop --route shop.test,tls=off nginx:1")
		for _, harmless := range []*scenario.Outcomes{{Failed: 3}, {Failed: 40, Served: 60}, {Unavailable: 100}} {
			serveRequests(c, "shop", harmless, harmless)
			o.KeepFindings(3*time.Second, "")
		}

		// No node has enough errors on its own.
		serveRequests(c, "shop", &scenario.Outcomes{Failed: 4, Served: 1}, nil)
		o.AwaitFindings(failing)
		o.Run(m1, "findings", 0, "12 of 15 requests to shop.test/ (service shop) failed in the last 30s")
		o.Run(m1, "swarm health", 0, "[route-failing]")
		o.Run(m1, "service why shop --format {{.Cause}}", 6, "route-failing")
		o.Run(m1, "route stats --format {{.Requests}},{{.Errors}},{{.ErrorPerc}},{{.Failing}}", 0, "15,12,80.0%,true")
		if got := m1.Muster(ctx, "findings"); strings.Contains(got.Out+got.Err, "rollback") {
			c.T().Errorf("a service without an update is to be rolled back: %+v", got)
		}
		scenario.RunOnM1(ctx, c, "service update -q --image nginx:2 shop")
		o.Run(m1, "findings", 0, "To roll back: muster service rollback shop")
		o.Run(m1, "service why shop", 6, "To roll back: muster service rollback shop")
		serveRequests(c, "shop", &scenario.Outcomes{Failed: 40, Served: 1}, &scenario.Outcomes{Served: 1})
		o.AwaitFindings("")

		serveRequests(c, "shop", &scenario.Outcomes{Unavailable: 100}, nil)
		scenario.RunOnM1(ctx, c, "service scale shop=0")
		o.KeepFindings(time.Minute, "")
		scenario.RunOnM1(ctx, c, "service update -d --replicas 1 --constraint-add node.hostname==none shop")
		time.Sleep(30 * time.Second)
		o.Run(m1, "findings", 0, "failed in the last 30s: no task is ready")
		scenario.RunOnM1(ctx, c, "service update -d --route-rm shop.test shop")
		if got := o.Findings(); strings.Contains(got, failing) {
			c.T().Errorf("a removed route has a finding: %s", got)
		}
	})
}

// logRequest appends an entry to the access log of a node.
func logRequest(c *cluster.Cluster, node, service, path string, status int) {
	time.Sleep(time.Millisecond)
	f, err := os.OpenFile(cluster.AccessLog(c.Nodes[node]), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		c.T().Fatal(err)
	}
	defer f.Close()
	fmt.Fprintf(f, `{"time":%q,"level":"INFO","msg":"request","client":"192.0.2.7","method":"GET","host":"a.test","path":"%s","status":%d,"bytes":0,"service":%q}`+"\n",
		time.Now().Format(time.RFC3339Nano), path, status, service)
}

func TestRouteLogsMergeTheNodes(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		t, o, m1 := c.T(), scenario.Operator{Cluster: c}, c.Nodes["m1"]
		scenario.RunOnM1(ctx, c, "service create -q --name shop --route a.test,tls=off --route *.wild.test,tls=off nginx")
		// The first node has more than one page.
		var all strings.Builder
		for i := range 1500 {
			logRequest(c, []string{"w1", "w1", "w1", "w2"}[i%4], "shop", fmt.Sprint("/", i), 200+300*(i/1498))
			fmt.Fprintf(&all, "/%d\n", i)
		}
		for options, want := range map[string]string{
			"--tail all": all.String(), "--since 1h": all.String(), "-n 3": "/1497\n/1498\n/1499\n", "--status 5xx": "/1498\n/1499\n",
			"-n 1 --service shop A.test": "/1499\n", "-n 1 *.test": "/1499\n", "x.wild.test": "", "-n 0": "",
		} {
			if got := m1.Muster(ctx, strings.Fields("route logs --format {{.Path}} "+options)...); got.Out != want || got.Status != 0 {
				t.Errorf("%s: got %.200q, %q", options, got.Out, got.Err)
			}
		}
		for line, status := range map[string]int{
			"logs --status 50": 2, "logs -n 1001": 2, "logs --format {{.Nope}}": 2, "logs --service nope": 1, "stats --window 2h": 2, "stats b.test": 1,
			"logs b.test": 1, "logs a.test *.b.test": 1,
		} {
			o.Run(m1, "route "+line, status, "")
		}

		following, stop := context.WithTimeout(ctx, 2*time.Minute)
		defer stop()
		followed := make(chan cluster.Output)
		go func() { followed <- m1.Muster(following, "route", "logs", "-f", "-n", "1") }()
		time.Sleep(time.Second)
		c.PowerOff(c.Nodes["w2"])
		time.Sleep(time.Minute)
		logRequest(c, "m1", "", `/\u001b[2J\n\u009b 200`, 404)
		got := <-followed
		if strings.Count(got.Out, "\n") != 2 || !strings.HasSuffix(got.Out, ` m1 192.0.2.7 GET a.test/\x1b[2J\n\u009b%20200 404 0B 0.0ms -`+"\n") ||
			strings.Count(got.Err, "node w2 are omitted: it is down") != 1 {
			t.Errorf("--follow: %+v", got)
		}
		o.Run(m1, "route stats", 0, "warning: the requests of node w2 are omitted: it is down")
	})
}

func TestRouteTrafficStaysInScope(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		logRequest(c, "w1", "mine", "/namesake", 200)
		time.Sleep(time.Second)
		for _, name := range []string{"mine", "theirs"} {
			scenario.RunOnM1(ctx, c, strings.ReplaceAll("service create -q --name X --label com.docker.stack.namespace=X --route a.test/X,tls=off nginx", "X", name))
			logRequest(c, "w1", name, "/"+name, 401)
		}
		logRequest(c, "w1", "", "/unrouted", 404)
		serveRequests(c, "theirs", &scenario.Outcomes{Failed: 100}, nil)
		alice, nobody := scenario.ConnectUser(ctx, c, "alice", "viewer,stack=mine"), scenario.ConnectUser(ctx, c, "nobody", "viewer,stack=none")
		viewer := scenario.ConnectUser(ctx, c, "viewer", "viewer")
		defer alice.Close()
		defer nobody.Close()
		defer viewer.Close()
		for _, line := range []string{"GetRouteStats", "ReadRouteLogs", "ReadRouteLogs tail:1"} {
			alice.Expect(ctx, line, scenario.Succeeds, "mine", "!theirs|unrouted|namesake")
			nobody.Expect(ctx, line, scenario.Succeeds, "!mine|theirs|unrouted|namesake")
		}
		alice.Expect(ctx, `ReadRouteLogs services:"theirs"`, "no route leads to")
		alice.Expect(ctx, "ListFindings", scenario.Succeeds, "!route-failing")
		viewer.Expect(ctx, "ListFindings", "route-failing")
		viewer.Expect(ctx, "ReadRouteLogs", "mine", "theirs", "unrouted", "namesake")
	})
}
