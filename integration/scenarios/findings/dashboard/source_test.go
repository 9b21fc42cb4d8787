package dashboard_test

import (
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

const commentedFile = `# The shop
services:
  web:   # the front end
    image: "nginx:${TAG}"

    environment: {API_KEY: "${API_KEY}"}
    secrets: [pw]
secrets: {pw: {environment: PW}}
`

func textarea(t *testing.T, w *httptest.ResponseRecorder, id string) string {
	t.Helper()
	return submatch(t, w, `(?s)<textarea id="`+id+`"[^>]*>\n(.*?)</textarea>`)
}

func storedSource(ctx context.Context, c *cluster.Cluster, name string) *clusterpb.StackSource {
	r, err := controlpb.NewStackServiceClient(c.Control()).GetStackSource(ctx, &controlpb.GetStackSourceRequest{Stack: name})
	if err != nil {
		c.T().Fatal(err)
	}
	return r.GetSource()
}

func TestStackKeepsItsSource(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, team := c.T(), visitor.AsUser(c, "ci", "deployer,stack=shop")
		expectFile := func(want string) {
			t.Helper()
			if got := string(storedSource(ctx, c, "shop").GetFiles()[0].GetContent()); got != strings.ReplaceAll(want, "\n", "\r\n") {
				t.Errorf("the stored file is %q", got)
			}
		}
		deployFromPage(t, team, stackForm("shop", strings.ReplaceAll(commentedFile, "\n", "\r\n"),
			"variables=# release\nTAG=1\nAPI_KEY=k3y\nPW=hunter2\n# OLD_PW=hunter2\nSPARE_TOKEN=hunter2"))
		page := team.Expect("GET /stacks/shop/edit", 200, "!hunter2|k3y")
		variables := textarea(t, page, "variables")
		if textarea(t, page, "compose") != commentedFile ||
			variables != "# release\nTAG=1\nAPI_KEY=(hidden)\nPW=(hidden)\n# OLD_PW=(hidden)\nSPARE_TOKEN=(hidden)" {
			t.Fatalf("the editor differs from the deploy: %s", page.Body)
		}
		if stored := storedSource(ctx, c, "shop"); strings.Contains(stored.String(), "hunter2") {
			t.Errorf("the source has the secret: %v", stored)
		}

		for _, reader := range []*visitor.Visitor{
			visitor.WithLink(c, session.Viewer), visitor.AsUser(c, "reader", "viewer"), visitor.AsUser(c, "other", "deployer,stack=blog"),
		} {
			for _, line := range []string{"GET /stacks/shop/edit", "POST /deploy/plan?" + stackForm("shop", commentedFile)} {
				if w := reader.Send(line); w.Code < 400 || strings.Contains(w.Body.String(), "k3y") {
					t.Errorf("%s: status %d: %s", line, w.Code, w.Body)
				}
			}
		}

		t.Log("a comment is saved without a revision, and a second editor is warned")
		edited := "# New\n" + commentedFile
		deployFromPage(t, team, stackForm("shop", edited, "variables="+variables), "only saves the file")
		expectFile(edited)
		team.Expect("POST /deploy/plan?"+stackForm("shop", commentedFile, "revision=1")+"&"+hiddenField(t, page, "source"), 200, "saved again")

		t.Log("hidden values are kept, but a secret's content cannot be put elsewhere")
		team.Expect("POST /deploy/plan?"+stackForm("shop", strings.Replace(edited, "${API_KEY}", "${PW}", 1)), 400, "variable PW is not stored")
		withDomain := textarea(t, team.Expect("GET /stacks/shop/edit?service=shop_web&host=shop.example.org&port=80&tls=off", 200, "was added"), "compose")
		deployFromPage(t, team, stackForm("shop", withDomain, "variables="+variables), `: 1 to change\b`, "!change secret|API_KEY")
		expectFile(strings.Replace(edited, "front end\n", "front end\n    x-muster:\n      routes:\n        - \"host=shop.example.org,port=80,tls=off\"\n", 1))
		team.Expect("GET /routes", 200, "shop.example.org")

		runOnM1(ctx, c, "stack rollback -d shop")
		expectFile(edited)
		checkSourcesOfTheCLI(ctx, c)
	})
}

func checkSourcesOfTheCLI(ctx context.Context, c *cluster.Cluster) {
	t, dir, admin := c.T(), c.T().TempDir(), visitor.WithLink(c, session.Admin)
	const shared = "services:\n  a: &a\n    image: nginx:${TAG}\n  b: {<<: *a}\n"
	for name, content := range map[string]string{"a.yaml": shared, "b.yaml": "# <b>\nservices: {c: {image: 'nginx:1'}}", ".env": "TAG=1\nUNUSED=x\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	deploy := "stack deploy -d -c " + filepath.Join(dir, "a.yaml")
	runOnM1(ctx, c, deploy+" one", deploy+" -c "+filepath.Join(dir, "b.yaml")+" two")
	page := admin.Expect("GET /stacks/one/edit?service=one_a&host=a.example.org&port=80&tls=off", 200, "was not added.*x-muster.routes of service one_a")
	if textarea(t, page, "compose") != shared || textarea(t, page, "variables") != "TAG=1\n" {
		t.Errorf("the editor differs from the deploy: %s", page.Body)
	}
	admin.Expect("GET /stacks/one/edit?service=one_b&host=a.example.org&port=80&tls=off", 200, "was added")
	admin.Expect("GET /stacks/two/edit", 200, "This is the running stack", "Submitted files.*a.yaml.*b.yaml # &lt;b&gt;")
}

func TestDomainOfAServiceOutsideAStack(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin := visitor.WithLink(c, session.Admin)
		runOnM1(ctx, c, "service create --name web nginx:1")
		admin.Expect("POST /services/web/plan?host=a,sticky&port=80&tls=off", 400, "use a DNS name")
		plan := admin.Expect("POST /services/web/plan?host=web.example.org&port=8080&tls=off", 200)
		admin.Expect("POST /services/web/update?"+hiddenField(c.T(), plan, "options")+"&"+hiddenField(c.T(), plan, "version"), 200)
		admin.Expect("GET /routes", 200, "web.example.org.* :8080")
	})
}

func TestFinishedServiceIsCompleted(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin := visitor.WithLink(c, session.Admin)
		c.Script("once:1", executortest.Behaviour{ExitAfter: time.Second})
		runOnM1(ctx, c, "service create -d --name once --restart-condition none once:1")
		time.Sleep(time.Minute)
		admin.Expect("GET /services", 200, "once completed", "!not restarted")
		admin.Expect("GET /backups", 200, "schedule set .* --volumes")
	})
}

func TestDashboardRouteFollowsTheManagers(t *testing.T) {
	t.Parallel()
	dashboards := map[string]string{"m1": "127.0.0.1:2378", "m2": "0.0.0.0:2378", "m3": "0.0.0.0:2378"}
	cluster.Run(t, cluster.Config{Managers: 3, Mixed: true, Dashboards: dashboards}, func(ctx context.Context, c *cluster.Cluster) {
		rejected := func(line, want string) {
			if r := c.Nodes["m1"].Muster(ctx, strings.Fields(line)...); r.Status == 0 || !strings.Contains(r.Err, want) {
				c.T().Errorf("%s: %+v", line, r)
			}
		}
		rejected("swarm update --dashboard-route dash.example.org,tls=off", "tls=internal")
		rejected("swarm update --dashboard-route dash.example.org/a", "only host")
		rejected("swarm update --dashboard-route dash.example.org,tls=internal,port=9000", "no manager serves the dashboard to other nodes on port 9000")
		runOnM1(ctx, c, "swarm update --acme-directory none")
		if r := c.Nodes["m1"].Muster(ctx, "swarm", "update", "--dashboard-route", "dash.example.org"); r.Status != 0 || !strings.Contains(r.Err, "orders no certificates") {
			c.T().Errorf("a route without a certificate: %+v", r)
		}
		if r := c.Nodes["m1"].Muster(ctx, "swarm", "update", "--dashboard-route", "dash.example.org,tls=internal"); r.Status != 0 || r.Err != "" {
			c.T().Errorf("a route that works: %+v", r)
		}
		visitor.WithLink(c, session.Admin).Expect("GET /routes", 200, "internal valid")
		rejected("service create -d --route dash.example.org/login,tls=internal nginx:1", "cannot share host")
		time.Sleep(time.Minute)
		visitor.WithLink(c, session.Admin).Expect("GET /routes", 200, "dash.example.org.*:2378 2 ready internal valid")
		runOnM1(ctx, c, "node demote m3")
		time.Sleep(time.Minute)
		visitor.WithLink(c, session.Admin).Expect("GET /routes", 200, "1 ready")
		expectFinding := func(want bool) {
			const cause = "dash.example.org responds with 503: no manager serves the dashboard"
			if r := c.Nodes["m1"].Muster(ctx, "findings", "--format", "json"); strings.Contains(r.Out, cause) != want {
				c.T().Errorf("want the finding: %v; got %+v", want, r)
			}
		}
		expectFinding(false)

		runOnM1(ctx, c, "node demote m2")
		time.Sleep(time.Minute)
		expectFinding(true)
		runOnM1(ctx, c, "swarm update --task-history-limit 3")
		runOnM1(ctx, c, "swarm update --dashboard-route=")
		visitor.WithLink(c, session.Admin).Expect("GET /routes", 200, "No routes yet")
		time.Sleep(time.Minute)
		expectFinding(false)
	})
}
