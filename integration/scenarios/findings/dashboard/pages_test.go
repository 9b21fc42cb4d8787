package dashboard_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/worker/executor/executortest"
)

func runOnM1(ctx context.Context, c *cluster.Cluster, lines ...string) {
	c.T().Helper()
	for _, line := range lines {
		if r := c.Nodes["m1"].Muster(ctx, strings.Fields(line)...); r.Status != 0 {
			c.T().Fatalf("%s: %+v", line, r)
		}
	}
}

func TestDashboardPages(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true, KeepStats: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin, viewer := visitor.WithLink(c, session.Admin), visitor.WithLink(c, session.Viewer)
		viewer.Expect("GET /", 200, "No services yet", "Nodes healthy 2 of 2", "Managers reachable 1 of 1")
		cluster.SetUsage(c, "web", cluster.Usage{Cores: 0.25, MemoryBytes: 8 << 20})
		runOnM1(ctx, c, "network create --internal back", "network create front", "node update --label-add zone=a w1",
			"service create --name web --replicas 2 --network back --network front -p 8080:80 -e KEY=<s3cret> nginx:1",
			"service create -d --name stuck --constraint node.hostname==none nginx:1",
			"service create -d --name agent --mode global nginx:1",
			"service create -d --name nightly --schedule @yearly nginx:1")
		time.Sleep(30 * time.Second)
		ofTask := "/tasks/" + c.Serving("web")[0].GetId()
		for path, patterns := range map[string][]string{
			"/":                         {"Services healthy 3 of 4", "Errors 1 and 0 warnings", "Updated stuck no node fits why. 0/1"},
			"/services?q=WEB+running":   {"web running 2/2 replicated nginx:1 .*8080", "!stuck"},
			"/services/web":             {"2 of 2 up to date", `web\.2 running`, "!Scale|Remove"},
			"/services/web/spec":        {"KEY=…", "does not show"},
			"/services/stuck":           {`stuck\.1 pending .*constraint`},
			"/services/agent":           {"2 of 2 up to date"},
			"/services/nightly":         {"nightly idle", "next run at"},
			"/services/web/tasks":       {`web\.1 running`, "!agent"},
			"/services/web/logs?q=zz":   {"No lines"},
			"/services/web/logs":        {`web\.\d hello from m1`, "hello from w1"},
			"/services/web/logs?tail=1": {"hello", "!hello.*hello"},
			"/services/web/stats":       {`CPU 50\.0%`, "Memory 16MiB", `web\.1 \w+ 25\.0%`},
			"/services/web/events":      {"service web create", "!stuck"},
			"/services/stuck/why":       {"node.hostname==none", "Suggested fixes"},
			ofTask:                      {"Service web", "main running", "!Shell"},
			ofTask + "/stats":           {`CPU 25\.0%`},
			ofTask + "/events":          {`task web\.\d`, "!service web create"},
			"/nodes":                    {`m1 ready manager, leader .* web\.\d w1 ready worker`},
			"/nodes/w1":                 {"Labels zone=a", `web\.\d running w1`, "!running m1|Drain"},
			"/nodes/w1/stats":           {`web\.\d w1 25\.0%`, "! m1 "},
			"/networks":                 {`back 1 2 \S+ internal`, "Topology Service back front Published ports web .*8080"},
			"/networks/back":            {`web 10\.\S+ web\.1 \w+ 10\.`},
			"/events?q=type=network":    {"network front create .* network back create", "!service web"},
		} {
			viewer.Expect("GET "+path, 200, append(patterns, "!s3cret")...)
		}
		admin.Expect("GET /services/web/spec", 200, "KEY=&lt;s3cret&gt;", "Scale Restart Remove")
		admin.Expect("GET "+ofTask+"/shell", 200, "Connect")
		checkViewPackage(ctx, c)
		for _, path := range []string{"/nothing", "/services/nothing", "/tasks/nothing/logs", "/nodes/nothing/why", "/networks/nothing"} {
			viewer.Expect("GET "+path, 404, "no .*nothing")
		}
		for _, path := range []string{"/events?q=bad", "/events?since=bad", ofTask + "/logs?tail=bad", ofTask + "/logs?q=bad(", ofTask + "/stats?range=bad"} {
			viewer.Expect("GET "+path, 400, "bad")
		}
		admin.Expect("POST /services/nightly/run", 200)
		viewer.Expect("GET /services/nightly", 200, "0 of 1 completed")

		lines := viewer.Follow("/services/web/logs?tail=1")
		lines.Await(time.Second, "Dec 31 .* hello")
		// The fake clock starts on Jan 1, and log lines are backdated by a minute. A line dated Jan 1 therefore proves
		// that the stream delivers new lines.
		lines.Await(time.Minute, `Jan 01 \S+ web\.\d hello`)
		runOnM1(ctx, c, "service update -d --env-add KEY=s3cret stuck")
		viewer.Expect("GET /services/stuck/events", 200, "service stuck update", "!s3cret")

		admin.Header.Del("X-Csrf-Token") // simulate a leaked cookie, without the CSRF token
		admin.Expect("GET /services/web/spec", 200, "KEY=…", "!s3cret")
		admin.Expect("GET /services/web/update?options=--env-add+A=1", 200, "!s3cret|replace")
	})
}

func TestDashboardActionsAndLiveUpdates(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 2, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin := visitor.WithLink(c, session.Admin)
		c.Script("nginx:1", executortest.Behaviour{StopDelay: 3 * time.Second})
		runOnM1(ctx, c, "service create --name web --update-order start-first nginx:1")
		version := func() string { return fmt.Sprint("&version=", c.Service("web").GetVersion()) }
		all, web := admin.Follow("/services"), admin.Follow("/services/web")
		all.Await(time.Second, "web running 1/1")
		all.Await(time.Minute, "event: ")

		const update = " /services/web/update?options=--image+nginx:2"
		planned := version()
		admin.Expect("GET"+update, 200, `Image nginx:1\S* nginx:2`, "1 replace", "Apply")
		if version() != planned {
			t.Error("a plan changed the service")
		}
		admin.Expect("POST /services/web/scale?replicas=-1", 400, `replicas "-1"`)
		admin.Expect("POST /services/web/scale?replicas=2", 200)
		all.Await(time.Second, `web \w+ ./2`) // the event must trigger this update; the periodic refresh takes longer
		admin.Expect("POST"+update+planned, 409, "has changed")
		admin.Expect("POST"+update+version(), 200)
		web.Await(time.Minute, `web updating .* nginx:2 .* previous draining \w+ nginx:1`)
		for _, step := range [][2]string{
			{"pause", "rollout paused Resume"},
			{"resume", "web running .*Image nginx:2"},
			{"rollback", "web running .*Image nginx:1"},
			{"restart", "web updating"},
			{"remove", "no service"},
		} {
			admin.Expect("POST /services/web/"+step[0]+"?"+version(), 200)
			web.Await(time.Minute, step[1])
		}
		admin.Expect("POST /nodes/m2/availability?availability=drain", 200)
		admin.Expect("GET /nodes", 200, "m2 drain")

		c.Crash(c.Nodes["m2"])
		all.Await(time.Minute, "event: stale")
		admin.Expect("GET /nodes/self/why", 200, "no quorum")
		c.Restart(c.Nodes["m2"])
		all.Await(time.Minute, "event: (same|page)")

		admin.Expect("POST /logout", 200)
		all.Await(time.Second, "event: ended")
		all.Await(time.Second, "^closed")
		admin.Expect("GET /", 401)
		admin.Expect("HEAD /services", 401) // live.js detects the end of a session this way
		checkStoppedDaemon(c)
	})
}

func checkStoppedDaemon(c *cluster.Cluster) {
	back := time.Now().Add(3 * time.Minute)
	conn, err := client.NewConn(func(ctx context.Context) (net.Conn, error) {
		if time.Now().Before(back) {
			return nil, net.ErrClosed
		}
		return cluster.DialSocket(ctx, c.Nodes["m1"])
	})
	if err != nil {
		c.T().Fatal(err)
	}
	defer conn.Close()
	v := visitor.Configured(c, func(cfg *dashboard.Config) {
		cfg.Connect = func() (grpc.ClientConnInterface, error) { return conn, nil }
	}).OpenLink(session.Admin)
	v.Expect("GET /nodes", 502, "cannot reach the muster daemon", "!quorum")
	v.Follow("/nodes").Await(time.Until(back)+4*time.Second, "event: page")
	v.Expect("POST /logout", 200)
}
