package dashboard_test

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/internal/finding"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// heading matches the status in the heading of a page.
func heading(tone, text string) string {
	return `</h1>\s*<span class="status ` + tone + `">` + text + `<`
}

func TestStatusesComeFromTheFindings(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		viewer := visitor.WithLink(c, session.Viewer)
		c.Script("crash:1", executortest.Behaviour{ExitAfter: 3 * time.Second, Exit: executor.Exit{Code: 3}})
		runOnM1(ctx, c, "service create --name shop_web --label "+shopLabel+" --constraint node.hostname==m1 --route shop.test,tls=off nginx:1",
			"service create --name deaf --constraint node.hostname==w1 nginx:1",
			"service create -d --name worker --constraint node.hostname==m1 crash:1")
		outcomes := &routestatspb.Outcomes{Failed: 222}
		c.Nodes["w1"].RouteTraffic.Store(&[]*routestatspb.RouteTraffic{{
			Host: "shop.test", Path: "/", OwnerId: c.Service("shop_web").GetId(), Recent: outcomes,
			Counts: &routestatspb.Counts{Requests: 222, Outcomes: outcomes, Durations: []uint64{222}},
		}})
		victim := finding.Victim{Kind: finding.VictimService, Name: "deaf", TaskID: c.Serving("deaf")[0].GetId()}
		c.Nodes["w1"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_CONNECTIONS_FAILING, Text: "accepts no <connections>", Key: victim.Key()})
		c.Nodes["w2"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_FULL, Text: "no space left on device"})
		time.Sleep(time.Minute)
		runOnM1(ctx, c, "findings silence crash-loop worker --reason known")

		for path, want := range map[string]string{
			"/services/shop_web":   heading("bad", "route failing"),
			"/stacks/shop":         heading("bad", "route failing"),
			"/routes/shop.test%2F": heading("bad", "1 ready; route failing"),
			"/routes":              `(?s)"status bad">1 ready; route failing.*toned bad">222 \(100.0%\)`,
			"/services/deaf":       `(?s)` + heading("bad", "connections failing") + `.*id="slot-1".*"status bad">running; connections failing`,
			"/nodes/w1":            heading("good", "ready"),
			"/nodes/w2":            heading("bad", `(\w+; )?disk full`),
			"/services/worker":     heading("unrated", `crash loop \(silenced\)`),
		} {
			expectMarkup(t, viewer, path, want)
		}
		viewer.Expect("GET /", 200, "Errors 3 and 0 warnings, 1 silenced", "Services healthy 0 of 3, 1 silenced", "Nodes healthy 2 of 3", "!No service or node")
		viewer.Expect("GET /events", 200, "node w2 problem reported .*no space left", "!node w. warning")
		viewer.Expect("GET /health", 200, `Findings \(4\)`, `Since \(UTC\)`, `error disk-full node w2 Jan 01 00:0\d:\d\d .* ago .*no space left`,
			"error connections-failing service deaf .*&lt;connections&gt;", "silenced error crash-loop service worker .* It is silenced: known")
		viewer.Expect("GET /health?q=route", 200, "route-failing", "!disk-full")
		scoped := visitor.AsUser(c, "ci", "deployer,stack=shop")
		scoped.Expect("GET /", 200, "route-failing", "Services healthy 0 of 1", "!deaf|worker crash|known")
	})
}

func TestServiceBetweenCleanRunsIsHealthy(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		viewer := visitor.WithLink(c, session.Viewer)
		c.Script("cron:1", executortest.Behaviour{ExitAfter: 5 * time.Second})
		runOnM1(ctx, c, "service create -d --name shop_cron --label "+shopLabel+" --restart-delay 1m cron:1")
		time.Sleep(20 * time.Second)
		viewer.Expect("GET /services/shop_cron", 200, "shop_cron waiting for the next run", `shop_cron\.1 waiting for the next run`)
		for range 50 {
			viewer.Expect("GET /", 200, "Services healthy 1 of 1", "No service or node needs attention")
			for _, path := range []string{"/stacks/shop", "/services/shop_cron", "/nodes/m1"} {
				if found := captures(viewer.Expect("GET "+path, 200), `(status (?:bad|warn|unrated)">[^<]*)`); len(found) > 0 {
					t.Fatalf("%s shows %q", path, found)
				}
			}
			time.Sleep(3 * time.Second)
		}
	})
}

func TestScopedUserSeesTheNodeFaultsOfOwnServices(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		scoped := visitor.AsUser(c, "ci", "deployer,stack=shop")
		runOnM1(ctx, c, "service create --name shop_db --label "+shopLabel+" --constraint node.hostname==w1 nginx:1",
			"service create --name shop_web --label "+shopLabel+" --constraint node.hostname==w2 nginx:1",
			"service create --name billing --constraint node.hostname==w1 nginx:1")
		failMount := func(service string) {
			victim := finding.Victim{Kind: finding.VictimService, Name: service}
			c.Nodes["w2"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_MOUNT_FAILING, Text: "stale handle", Key: victim.Key()})
			time.Sleep(2 * time.Minute)
		}
		c.Crash(c.Nodes["w1"])
		failMount("shop_web")
		expectMarkup(t, scoped, "/services/shop_db", heading("bad", `[^<]+`))
		expectMarkup(t, scoped, "/services/shop_web", heading("bad", "mount failing"))
		scoped.Expect("GET /", 200, "Services healthy 0 of 2", "!billing|stale handle")

		failMount("billing")
		expectMarkup(t, scoped, "/services/shop_web", heading("good", "running"))
		scoped.Expect("GET /health", 200, "mount-failing", "!billing")
	})
}

func TestCredentialIsAmberOnlyWithAFinding(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		runOnM1(ctx, c, "user create --role viewer ann", "token create --ttl 20m ann", "user create --role viewer bob", "user disable bob")
		time.Sleep(16 * time.Minute)
		admin := visitor.WithLink(c, session.Admin)
		admin.Expect("GET /health", 200, "!credential-expiring")
		expectMarkup(t, admin, "/users", `(?s)"status unrated">soon, .*"status idle">disabled`)
	})
}
