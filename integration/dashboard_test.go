package integration_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/worker/executor/executortest"
)

// visitor uses a dashboard like a browser without JavaScript, and sends POST requests like the
// dashboard's script.
type visitor struct {
	t      *testing.T
	server *dashboard.Server
	header http.Header
}

func visit(c *cluster.Cluster, role session.Role) *visitor {
	v := newVisitor(c)
	_, form, _ := strings.Cut(v.server.Link(role, "").GetUrl(), "?")
	return v.signIn(form)
}

func newVisitor(c *cluster.Cluster) *visitor {
	server, err := dashboard.New(dashboard.Config{
		Addr: netip.MustParseAddrPort("127.0.0.1:80"), Log: slog.New(slog.DiscardHandler),
		Connect: func() (grpc.ClientConnInterface, error) { return c.Control(), nil }, Users: true,
	})
	if err != nil {
		c.T().Fatal(err)
	}
	return &visitor{c.T(), server, http.Header{"Origin": {"http://localhost"}, "Content-Type": {"application/x-www-form-urlencoded"}}}
}

func (v *visitor) signIn(form string) *visitor {
	w := v.expect("POST /login?"+form, 200)
	v.header.Set("Cookie", w.Header().Get("Set-Cookie"))
	v.header.Set("X-Csrf-Token", regexp.MustCompile(`data-csrf="(\w+)"`).FindStringSubmatch(w.Body.String())[1])
	return v
}

// request builds a request from "METHOD PATH?FORM".
func (v *visitor) request(line string) *http.Request {
	method, path, _ := strings.Cut(line, " ")
	_, form, _ := strings.Cut(path, "?")
	r := httptest.NewRequestWithContext(v.t.Context(), method, "http://localhost"+path, strings.NewReader(form))
	r.Header = v.header.Clone()
	return r
}

var markup = regexp.MustCompile(`(<[^>]*>|\s|\\n)+`)

// expect checks the response status and that the response text matches the patterns. A pattern that
// starts with "!" must not match.
func (v *visitor) expect(line string, status int, patterns ...string) *httptest.ResponseRecorder {
	v.t.Helper()
	w := httptest.NewRecorder()
	v.server.ServeHTTP(w, v.request(line))
	shown := markup.ReplaceAllString(w.Body.String(), " ")
	if w.Code != status {
		v.t.Errorf("%s: status %d, want %d: %s", line, w.Code, status, shown)
	}
	for _, p := range patterns {
		if pattern, not := strings.CutPrefix(p, "!"); regexp.MustCompile(pattern).MatchString(shown) == not {
			v.t.Errorf("%s: want %q in: %s", line, p, shown)
		}
	}
	if csrf := v.header.Get("X-Csrf-Token"); csrf != "" && strings.Contains(w.Body.String(), csrf) {
		v.t.Errorf("%s leaks the CSRF token in the response body", line)
	}
	return w
}

// livePage receives the server-sent events of a page.
type livePage struct {
	*httptest.ResponseRecorder
	t      *testing.T
	events chan string
}

func (v *visitor) follow(path string) livePage {
	p, r := livePage{httptest.NewRecorder(), v.t, make(chan string, 1000)}, v.request("GET "+path)
	r.Header.Set("Accept", "text/event-stream")
	go func() {
		v.server.ServeHTTP(p, r)
		p.events <- "closed"
	}()
	return p
}

func (livePage) SetWriteDeadline(time.Time) error { return nil }

func (p livePage) Flush() {
	p.events <- markup.ReplaceAllString(p.Body.String(), " ")
	p.Body.Reset()
}

func (p livePage) await(limit time.Duration, pattern string) {
	p.t.Helper()
	var seen []string
	for timeout := time.After(limit); ; {
		select {
		case e := <-p.events:
			if seen = append(seen, e); regexp.MustCompile(pattern).MatchString(e) {
				return
			}
		case <-timeout:
			p.t.Fatalf("no %q within %s in:\n%s", pattern, limit, strings.Join(slices.Compact(seen), "\n"))
		}
	}
}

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
		admin, viewer := visit(c, session.Admin), visit(c, session.Viewer)
		viewer.expect("GET /", 200, "No services yet", "Nodes ready 2 of 2", "Managers reachable 1 of 1")
		cluster.SetUsage(c, "web", cluster.Usage{Cores: 0.25, MemoryBytes: 8 << 20})
		runOnM1(ctx, c, "network create --internal back", "network create front", "node update --label-add zone=a w1",
			"service create --name web --replicas 2 --network back --network front -p 8080:80 -e KEY=<s3cret> nginx:1",
			"service create -d --name stuck --constraint node.hostname==none nginx:1",
			"service create -d --name agent --mode global nginx:1",
			"service create -d --name nightly --schedule @yearly nginx:1")
		time.Sleep(30 * time.Second)
		ofTask := "/tasks/" + c.Serving("web")[0].GetId()
		for path, patterns := range map[string][]string{
			"/":                         {"Services healthy 3 of 4", "Tasks running 4 of 5", "Updated stuck down why. 0/1"},
			"/services?q=WEB+running":   {"web running 2/2 replicated nginx:1 .*8080", "!stuck"},
			"/services/web":             {"2 of 2 up to date", `web\.2 running`, "!Scale|Remove|Spec"},
			"/services/stuck":           {`stuck\.1 pending .*constraint`},
			"/services/agent":           {"2 of 2 up to date"},
			"/services/nightly":         {"nightly idle", "next run at"},
			"/services/web/tasks":       {`web\.1 running`, "!agent"},
			"/services/web/logs?q=zz":   {"No lines"},
			"/services/web/logs":        {`web\.\d hello from m1`, "hello from w1"},
			"/services/web/logs?tail=1": {"hello", "!hello.*hello"},
			"/services/web/stats":       {`CPU 50\.0%`, "Memory 16MiB", `web\.1 \w+ 25\.0%`},
			"/services/web/events":      {"service web create", "!stuck"},
			"/services/stuck/why":       {"node.hostname==none", "What to do"},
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
			viewer.expect("GET "+path, 200, append(patterns, "!s3cret")...)
		}
		admin.expect("GET /services/web/spec", 200, "KEY=&lt;s3cret&gt;", "Scale Restart Remove")
		admin.expect("GET "+ofTask+"/shell", 200, "Connect")
		for _, path := range []string{"/nothing", "/services/nothing", "/tasks/nothing/logs", "/nodes/nothing/why", "/networks/nothing"} {
			viewer.expect("GET "+path, 404, "no .*nothing")
		}
		for _, path := range []string{"/events?q=bad", "/events?since=bad", ofTask + "/logs?tail=bad", ofTask + "/logs?q=bad(", ofTask + "/stats?range=bad"} {
			viewer.expect("GET "+path, 400, "bad")
		}
		admin.expect("POST /services/nightly/run", 200)
		viewer.expect("GET /services/nightly", 200, "0 of 1 completed")

		lines := viewer.follow("/services/web/logs?tail=1")
		lines.await(time.Second, "Dec 31 .* hello")
		lines.await(time.Minute, `Jan 01 \S+ web\.\d hello`) // lines are dated a minute ago, so only a later line shows Jan 1
		runOnM1(ctx, c, "service update -d --env-add KEY=s3cret stuck")
		viewer.expect("GET /services/stuck/events", 200, "service stuck update", "!s3cret")

		admin.header.Del("X-Csrf-Token") // simulate a leaked cookie, without the CSRF token
		admin.expect("GET /services/web/spec", 200, "KEY=…", "!s3cret")
		admin.expect("GET /services/web/update?options=--env-add+A=1", 200, "!s3cret|replace")
	})
}

func TestDashboardActionsAndLiveUpdates(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 2, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin := visit(c, session.Admin)
		c.Script("nginx:1", executortest.Behaviour{StopDelay: 3 * time.Second})
		runOnM1(ctx, c, "service create --name web --update-order start-first nginx:1")
		version := func() string { return fmt.Sprint("&version=", c.Service("web").GetVersion()) }
		all, web := admin.follow("/services"), admin.follow("/services/web")
		all.await(time.Second, "web running 1/1")
		all.await(time.Minute, "event: ")

		const update = " /services/web/update?options=--image+nginx:2"
		planned := version()
		admin.expect("GET"+update, 200, `Image nginx:1\S* nginx:2`, "1 replace", "Apply")
		if version() != planned {
			t.Error("a plan changed the service")
		}
		admin.expect("POST /services/web/scale?replicas=-1", 400, `replicas "-1"`)
		admin.expect("POST /services/web/scale?replicas=2", 200)
		all.await(time.Second, `web \w+ ./2`) // triggered by an event; the timer takes longer
		admin.expect("POST"+update+planned, 409, "has changed")
		admin.expect("POST"+update+version(), 200)
		web.await(time.Minute, `web updating .* nginx:2 .* previous draining \w+ nginx:1`)
		for _, step := range [][2]string{
			{"pause", "rollout paused Resume"},
			{"resume", "web running .*Image nginx:2"},
			{"rollback", "web running .*Image nginx:1"},
			{"restart", "web updating"},
			{"remove", "no service"},
		} {
			admin.expect("POST /services/web/"+step[0]+"?"+version(), 200)
			web.await(time.Minute, step[1])
		}
		admin.expect("POST /nodes/m2/availability?availability=drain", 200)
		admin.expect("GET /nodes", 200, "m2 drain")

		c.Crash(c.Nodes["m2"])
		all.await(time.Minute, "event: stale")
		admin.expect("GET /nodes/self/why", 200, "no quorum")
		c.Restart(c.Nodes["m2"])
		all.await(time.Minute, "event: (same|page)")

		admin.expect("POST /logout", 200)
		all.await(time.Second, "event: ended")
		all.await(time.Second, "^closed")
		admin.expect("GET /", 401)
	})
}
