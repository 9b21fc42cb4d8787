package dashboard_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// expectMarkup checks the HTML of a page, for the colors and the attributes that Expect does not see.
func expectMarkup(t *testing.T, v *visitor.Visitor, path string, patterns ...string) {
	t.Helper()
	page := html.UnescapeString(v.Expect("GET "+path, 200).Body.String())
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(page) {
			t.Fatalf("%s: want %q in: %s", path, p, strings.Join(strings.Fields(page[strings.Index(page, "<main"):]), " "))
		}
	}
}

func TestDashboardShowsFailures(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin, viewer := visitor.WithLink(c, session.Admin), visitor.WithLink(c, session.Viewer)
		viewer.Expect("GET /jobs", 200, "No jobs yet")
		c.Script("fast:1", executortest.Behaviour{ExitAfter: 3 * time.Second, Exit: executor.Exit{Code: 3}})
		c.Script("slow:1", executortest.Behaviour{ExitAfter: 20 * time.Second, Exit: executor.Exit{Code: 137, OOMKilled: true}})
		c.Script("absent:1", executortest.Behaviour{PrepareErr: errors.New("pull <b>denied</b>")})
		c.Script("sick:1", executortest.Behaviour{HealthyAfter: time.Hour})
		c.Script("done:1", executortest.Behaviour{ExitAfter: 2 * time.Second})
		runOnM1(ctx, c, "service create --name web --update-failure-action rollback nginx:1",
			"service create -d --name fast fast:1", "service create -d --name slow slow:1", "service create -d --name absent absent:1",
			"service create -d --name sick --health-cmd check --health-interval 1s sick:1",
			"service create -d --name once --mode replicated-job done:1",
			"service create -d --name nightly --schedule @yearly --restart-condition none fast:1",
			"service run -d nightly -- <i>", "service update -d --image fast:1 web")
		time.Sleep(time.Minute)
		expectMarkup(t, viewer, "/services?q=absent", `class="status bad">cannot start`)
		expectMarkup(t, viewer, "/services/absent", `class="status bad">failed to start, retrying`)

		for range 15 { // poll for longer than one crash cycle of the service "slow"
			for name, status := range map[string]string{"fast": "crash loop", "slow": "out of memory", "sick": "unhealthy"} {
				red := `class="status bad">` + status
				expectMarkup(t, viewer, "/services?q="+name, red)
				expectMarkup(t, viewer, "/services/"+name, `(?s)`+red+`.*class="problem bad".*id="slot-1".*class="status bad"`)
			}
			if chips := viewer.Expect("GET /nodes", 200).Body.String(); regexp.MustCompile(`(fast|slow|sick)\.1: (running|ready|starting)`).MatchString(chips) {
				t.Fatalf("a crashing task looks healthy: %s", chips)
			}
			time.Sleep(2 * time.Second)
		}
		viewer.Expect("GET /", 200, "fast crash loop")
		viewer.Expect("GET /services/fast", 200, `error crash-loop service fast .* fast\.1 crashing, \d+ in a row`, "hello from", "Logs of the failed task", "of 1 running", "!up to date")
		viewer.Expect("GET /services/slow", 200, "out of memory")
		viewer.Expect("GET /services/absent", 200, "&lt;b&gt;denied")
		viewer.Expect("GET /services/sick", 200, "health check")
		viewer.Expect("GET /services/web", 200, "web : rolled back", `web\.1.* 3 after 3s`, "hello from")
		admin.Expect("GET /services/web/history", 200, "Revision 3 current rollback completed nginx:1 .* by manager/", "Revision 2 rolled back fast:1 .* by root")

		viewer.Expect("GET /jobs", 200, `nightly exited why. failed run 1, .* 3s @yearly \d+.*, in `, "once completed completed run 1", "!web")
		viewer.Expect("GET /services/nightly", 200, "nightly : exited", "exit status 3", "Logs of the failed task")
		viewer.Expect("GET /services/nightly/runs", 200, "Next run", `1 failed manual .* 3s nightly\.1 \(failed\) .*3`, "Arguments: .hidden.", "!1–1 of 1|&lt;i")
		admin.Expect("GET /services/nightly/runs", 200, "Arguments: &lt;i&gt;")
		expectMarkup(t, viewer, "/services/once/runs", `href="/tasks/\w+/logs">once\.1 \(complete\)`)
		viewer.Expect("GET /services/web/runs", 404, "only jobs have runs")

		runOnM1(ctx, c, "service rm slow absent sick", "service update -d --update-failure-action pause --image fast:1 web")
		time.Sleep(30 * time.Second)
		viewer.Expect("GET /services/web", 200, "web rollout paused", `crashing, \d in a row`, "exit status 3", "hello from", "Image nginx:1 fast:1", "until the rollout is resumed")

		c.Script("fast:1", executortest.Behaviour{})
		time.Sleep(8 * time.Minute) // wait for one more crash: the next task was prepared with the old behavior
		viewer.Expect("GET /services/fast", 200, "fast running", "!crash")
		checkMissingReplicas(ctx, c, viewer)
	})
}

func checkMissingReplicas(ctx context.Context, c *cluster.Cluster, viewer *visitor.Visitor) {
	expect := func(name, status string) {
		c.T().Helper()
		expectMarkup(c.T(), viewer, "/services?q="+name, `class="status `+status+`<`)
		expectMarkup(c.T(), viewer, "/services/"+name, `</h1>\s*<span class="status `+status+`<`)
	}
	c.Script("warming:1", executortest.Behaviour{HealthyAfter: time.Minute})
	runOnM1(ctx, c, "service create -d --name warming --health-cmd check --health-start-period 5m warming:1",
		"service create -d --name dependent --depends-on warming:healthy nginx:1", "service create -d --name orphan --depends-on missing nginx:1",
		"service create -d --name unplaced --constraint node.hostname==none nginx:1",
		"service create -d --name limited --replicas 2 --restart-max-attempts 1 nginx:1")
	time.Sleep(10 * time.Second)
	expect("warming", `busy">starting`)
	expect("dependent", `busy">pending`)
	expect("orphan", `busy">pending`)
	expect("unplaced", `bad">no node fits`)
	for range 2 {
		for _, task := range c.Serving("limited") {
			for _, n := range c.Nodes {
				if task.GetSlot() == 1 && n.ID == task.GetNodeId() {
					n.Runtime.End(task.GetId(), executor.Exit{Code: 3})
				}
			}
		}
		time.Sleep(time.Minute)
	}
	expect("limited", `bad">crash loop`)
}

func TestDashboardShowsAndMakesChanges(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin, link := visitor.WithLink(c, session.Admin), visitor.WithLink(c, session.Viewer)
		const inShop = "com.docker.stack.namespace=shop"
		runOnM1(ctx, c, "service create --name other nginx:1",
			"service create --name shop_web --label "+inShop+" --replicas 4 --update-delay 10m -e KEY=s3cret -e OLD=1 nginx:1",
			"service create --name db --mount source=data,target=/d --route host=db.example.org,port=80,tls=off -p 5432:5432 nginx:1")
		reader, deployer := visitor.AsUser(c, "reader", "viewer"), visitor.AsUser(c, "ci", "deployer,stack=shop")
		const web = "/services/shop_web"
		version := func() string { return fmt.Sprint("&version=", c.Service("shop_web").GetVersion()) }

		expectMarkup(t, admin, "/services/db", `href="/volumes/data">data \(on m1\)`, `href="/routes/db.example.org%2F"`,
			`Volumes that are kept: data \(on m1\)`, "Routes that stop serving: db.example.org", "Ports that are closed: .*5432")
		expectMarkup(t, deployer, "/services", `href="/stacks/shop"`)
		reader.Expect("GET "+web+"/spec", 200, "Container Image: nginx:1.* Environment KEY=s3cret OLD=1 .*Policies.* UpdateConfig", "!Remove")
		deployer.Expect("POST /services/other/plan?image=nginx:2", 403)

		deployer.Expect("GET "+web+"/update", 200, "Plan image change", "Plan scaling", "Variables to remove KEY OLD", "!s3cret")
		deployer.Expect("POST "+web+"/plan?image=nginx:2", 200, "Image nginx:1 nginx:2", "4 replace", "Apply")
		deployer.Expect("POST "+web+"/plan?replicas=5", 200, "Replicas 4 5", "5 create")
		for form, cause := range map[string]string{"replicas=-1": "replicas", "env=A": "line 1", "env=": "empty", "image=a<b": "image"} {
			deployer.Expect("POST "+web+"/plan?"+form, 400, cause, "!sh -c|Apply|--image")
		}
		deployer.Expect("GET "+web+"/update?options=--env-add+A=<b>", 400, "in quotes", "!sh -c")
		const value = `KEY=it's <b> "$new" \ ;`
		plan := deployer.Expect("POST "+web+"/plan?env-rm=OLD&env="+url.QueryEscape(value+"\r\n"), 200, "Env.KEY KEY=s3cret KEY=it.*&lt;b&gt;", "Env.OLD OLD=1 not set")
		options := html.UnescapeString(regexp.MustCompile(`name="options" value="([^"]*)"`).FindStringSubmatch(plan.Body.String())[1])
		deployer.Expect("POST "+web+"/update?options="+url.QueryEscape(options+" --image nginx:2 --args private")+version(), 200)
		if env := pod.Main(c.Service("shop_web").GetSpec().GetTask()).GetEnv(); !slices.Equal(env, []string{value}) {
			t.Errorf("environment = %q, want %q", env, value)
		}

		time.Sleep(time.Minute)
		link.Expect("GET /services", 200, "shop_web updating 1/4 4/4 shop")
		link.Expect("GET "+web, 200, "1 of 4 up to date", "Update from revision 1 to revision 2", "by ci", "Image nginx:1 nginx:2", "Env.KEY .hidden. .hidden.",
			`update delay of 10m0s, the next slot starts at \S+ UTC, in 9m`, "nginx:1 .* 1 old waiting", "nginx:2 [^.]* ago 2 ", "!s3cret|private")
		admin.Expect("GET "+web, 200, "Args not set .*private", "!s3cret")
		link.Expect("GET "+web+"/history", 403)
		reader.Expect("GET "+web+"/history?to=1", 200, "Compare 1", "!Roll back to")
		deployer.Expect("GET "+web+"/history?to=1", 200, "Rollback to revision 1 The tasks are replaced .* Image nginx:2 nginx:1 .* Roll back to revision 1",
			"Revision 2 current updating nginx:2 .* by ci", "Revision 1 nginx:1 .* by root")
		deployer.Expect("GET "+web+"/history?to=9", 404, "no spec number 9")
		deployer.Expect("POST "+web+"/rollback?to=x"+version(), 400, `to "x"`)
		deployer.Expect("POST "+web+"/rollback?to=1&version=1", 409, "has changed")
		operator := visitor.WithLink(c, session.Operator)
		operator.Expect("GET "+web+"/history?to=1", 200, "Roll back to revision 1")
		deployer.Expect("POST "+web+"/rollback?to=1"+version(), 200)
		operator.Expect("GET "+web+"/history?to=2", 200, "Compare 2", "!Roll back to|Plan a rollback")
		operator.Expect("POST "+web+"/rollback?to=2"+version(), 403, "--role admin")
		time.Sleep(time.Minute)
		link.Expect("GET "+web, 200, "shop_web running", "Revision 3", "4 of 4 up to date", "! old ")

		task := "/tasks/" + c.Serving("shop_web")[0].GetId()
		reader.Expect("GET "+task, 200, "Revision 3", "!Restart")
		deployer.Expect("GET "+task, 200, "Restart")
		deployer.Expect("POST /tasks/"+c.Serving("other")[0].GetId()+"/restart", 403)
		deployer.Expect("POST "+task+"/restart", 200)
		time.Sleep(time.Minute)
		deployer.Expect("GET "+task, 200, "shutdown", "!Restart")
		deployer.Expect("GET "+task+"/shell", 200, "no running container", "!Connect")

		admin.Header.Del("X-Csrf-Token") // simulate a leaked cookie
		if page := admin.Expect("GET "+web+"/history?to=2", 200, "Env.KEY .hidden. .hidden.").Body.String(); strings.Contains(page, "s3cret") {
			t.Errorf("the history shows a variable without the CSRF token: %s", page)
		}
	})
}
