package findings

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/route/requesthistory"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// fakeProxy reports the request histories of one node. The route of a service NAME is NAME.test.
type fakeProxy struct {
	cluster   *cluster.Cluster
	node      string
	histories map[string]*requesthistory.History
}

func newFakeProxy(c *cluster.Cluster, node string, services ...string) fakeProxy {
	p := fakeProxy{c, node, make(map[string]*requesthistory.History)}
	for _, name := range services {
		p.histories[name] = requesthistory.New()
	}
	return p
}

func (p fakeProxy) request(service, path string, result requesthistory.Result) {
	p.histories[service].Add(requesthistory.Request{Client: netip.MustParseAddr("192.0.2.7"), Method: http.MethodGet, Path: path, Result: result})
}

// pass lets time pass, and keeps the reported ages current.
func (p fakeProxy) pass(d time.Duration, others ...fakeProxy) {
	for range d / time.Second {
		st := p.cluster.State()
		for _, proxy := range append(others, p) {
			var traffic []*routestatspb.RouteTraffic
			for name, h := range proxy.histories {
				svc, _ := st.ServiceByName(name)
				traffic = append(traffic, &routestatspb.RouteTraffic{Host: name + ".test", Path: "/", OwnerId: svc.GetId(), History: h.Report()})
			}
			p.cluster.Nodes[proxy.node].RouteTraffic.Store(&traffic)
		}
		time.Sleep(time.Second)
	}
}

func expectMessages(c *cluster.Cluster, hook *scenario.Webhook, when string, starts, ends int) {
	c.T().Helper()
	if hook.Count("ERROR route shop.test") != starts || hook.Count("ENDED route shop.test") != ends {
		c.T().Fatalf("%s: want %d starts and %d ends, received %s", when, starts, ends, hook.Bodies)
	}
}

func TestQuietSitePagesOnceAndEndsOnlyAfterASuccess(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2, Idle: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		scenario.RunOnM1(ctx, c, "notify add pager --errors-only --format slack --url "+hook.URL,
			"service create -q --name shop --constraint node.hostname==m1 --route shop.test,tls=off nginx")
		entry, other := newFakeProxy(c, "w1", "shop"), newFakeProxy(c, "w2", "shop")
		entry.request("shop", "/", requesthistory.Served)
		other.request("shop", "/", requesthistory.Served)
		for range 6 {
			entry.pass(time.Minute, other)
			entry.request("shop", "/", requesthistory.Failed)
		}
		expectMessages(c, hook, "after six minutes", 1, 0)
		entry.pass(2*time.Minute, other)
		o.Run(m1, "findings --exit-code", 6, "the last 6 requests to shop.test/ (service shop) failed")
		o.Run(m1, "service why shop --format {{.Cause}}", 6, "route-failing")
		o.Run(m1, "route stats --format {{.Failing}}", 0, "true")

		c.PowerOff(c.Nodes["w1"])
		other.pass(time.Minute)
		expectMessages(c, hook, "without the node that has the evidence", 1, 0)
		c.TransferLeadership(ctx)
		other.pass(time.Minute)
		expectMessages(c, hook, "with another leader", 1, 0)
		other.request("shop", "/", requesthistory.Served)
		other.pass(20 * time.Second)
		expectMessages(c, hook, "after a success", 1, 1)
	})
}

// The nodes of this test report like those of the previous release, without histories.
func TestFailingRouteDoesNotEndWhenItsVisitorsGiveUp(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		scenario.RunOnM1(ctx, c, "notify add pager --errors-only --format slack --url "+hook.URL, "service create -q --name shop --route shop.test,tls=off nginx")
		serve := func(recent, latest *scenario.Outcomes, starts, ends int) {
			serveRequests(c, "shop", recent, latest)
			time.Sleep(time.Minute)
			expectMessages(c, hook, fmt.Sprint(recent), starts, ends)
		}
		serve(&scenario.Outcomes{Failed: 10}, &scenario.Outcomes{Failed: 2}, 1, 0)
		serve(&scenario.Outcomes{Failed: 9}, &scenario.Outcomes{Failed: 2}, 1, 0)
		serve(nil, nil, 1, 0)
		serve(&scenario.Outcomes{Served: 1}, nil, 1, 1)
		serve(&scenario.Outcomes{Failed: 10}, &scenario.Outcomes{Failed: 2}, 2, 1)
		scenario.RunOnM1(ctx, c, "service scale shop=0")
		serve(nil, nil, 2, 2)
	})
}

// resultOf returns what a proxy records for a request to a replica that has run for some time.
func resultOf(v healthy.Version, e healthy.Endpoint, uptime time.Duration) requesthistory.Result {
	l := v.Listeners[slices.IndexFunc(v.Listeners, func(l healthy.Listener) bool { return l.Port == e.Port })]
	status := cmp.Or(l.Paths[e.Path], l.Status)
	switch open := uptime - l.Delay; {
	case open < 0, open >= l.WarmUp && open < l.WarmUp+l.Gap:
		return requesthistory.Unreachable
	case open < l.WarmUp:
		status = l.WarmUpStatus
	}
	if status >= http.StatusInternalServerError {
		return requesthistory.Failed
	}
	return requesthistory.Served
}

// TestQuietWorkloadsSendNoErrorAtOneRequestAMinute restarts each routed workload just before every third request.
func TestQuietWorkloadsSendNoErrorAtOneRequestAMinute(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		scenario.RunOnM1(ctx, c, "notify add ops --format slack --url "+hook.URL)
		proxy := newFakeProxy(c, "m1")
		var visits []func(uptime time.Duration)
		for _, w := range healthy.Workloads() {
			for _, e := range slices.DeleteFunc(slices.Clone(w.First.Endpoints), func(e healthy.Endpoint) bool { return e.Access != healthy.Routed }) {
				name := fmt.Sprint("app", len(visits))
				scenario.RunOnM1(ctx, c, "service create -d --name "+name+" --route "+name+".test,tls=off nginx")
				proxy.histories[name] = requesthistory.New()
				visits = append(visits, func(uptime time.Duration) { proxy.request(name, e.Path, resultOf(w.First, e, uptime)) })
			}
		}
		for i := range 12 {
			for _, visit := range visits {
				visit(time.Duration(i%3)*time.Minute + 3*time.Second)
			}
			proxy.pass(time.Minute)
		}
		// Two workloads have a route that fails every request.
		if hook.Count("ERROR") > 0 || hook.Count("WARNING route") != 2 {
			c.T().Errorf("received %s", hook.Bodies)
		}
	})
}
