package dashboard_test

import (
	"context"
	"html"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

const shopFile = `services:
  web:
    image: nginx:${TAG}
    environment: {KEY: "<b>s3cret-${TAG}</b>"}
    deploy: {replicas: 2}
    secrets: [pw]
    configs: [site]
    x-muster: {routes: [{host: shop.example.org, port: 80, tls: "off"}]}
  db:
    image: postgres:1
    volumes: ["data:/data"]
volumes: {data: {}}
secrets: {pw: {environment: PW}, spare: {environment: PW}}
configs: {site: {content: "</textarea> $$HOME\r\n"}}
`

func stackForm(name, file string, fields ...string) string {
	form := url.Values{"name": {name}, "compose": {file}}
	for _, field := range fields {
		key, value, _ := strings.Cut(field, "=")
		form.Set(key, value)
	}
	return form.Encode()
}

func submatch(t *testing.T, w *httptest.ResponseRecorder, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(w.Body.String())
	if match == nil {
		t.Fatalf("no %s in %s", pattern, w.Body)
	}
	return html.UnescapeString(match[1])
}

// hiddenField returns a field of a form on a page, encoded for a request.
func hiddenField(t *testing.T, w *httptest.ResponseRecorder, name string) string {
	t.Helper()
	return name + "=" + url.QueryEscape(submatch(t, w, `name="`+name+`" value="([^"]*)"`))
}

// approved returns the form field that applies the plan on a page.
func approved(t *testing.T, w *httptest.ResponseRecorder) string {
	t.Helper()
	return "&plan=" + submatch(t, w, `name="plan" value="(\w+)"`)
}

func deployFromPage(t *testing.T, v *visitor.Visitor, form string, plan ...string) {
	t.Helper()
	time.Sleep(time.Second) // revisions need distinct times
	w := v.Expect("POST /deploy?"+form+approved(t, v.Expect("POST /deploy/plan?"+form, 200, plan...)), 200)
	if !strings.HasPrefix(w.Header().Get("Location"), "/stacks/") {
		t.Fatalf("the deploy leads to %q", w.Header().Get("Location"))
	}
}

func exportedFile(t *testing.T, v *visitor.Visitor, name string) string {
	t.Helper()
	return submatch(t, v.Expect("GET /stacks/"+name+"/edit", 200), `(?s)<textarea id="compose"[^>]*>\n(.*?)</textarea>`)
}

func TestStackPages(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		admin, team := visitor.WithLink(c, session.Admin), visitor.AsUser(c, "ci", "deployer,stack=shop")
		admin.Expect("GET /stacks", 200, "No stacks yet", "Deploy a stack")
		admin.Expect("GET /deploy", 200, "At most 512KiB")
		runOnM1(ctx, c, "service create --name loose nginx:1")
		checkLosslessEdit(ctx, c, admin)
		checkRejectedFiles(team)
		checkDeployAndRollback(ctx, c, team)
		checkStackRoles(c, admin, team)
		checkNamespace(ctx, c, admin)
		checkStackRemoval(ctx, c, team)
		checkEditChangesOnlyTheEditedFields(ctx, c, admin)
	})
}

// checkLosslessEdit edits a stack that uses local files and a registry login, and whose service was updated manually.
func checkLosslessEdit(ctx context.Context, c *cluster.Cluster, admin *visitor.Visitor) {
	t, dir := c.T(), c.T().TempDir()
	for name, content := range map[string]string{"pw": "hunter2", "site.conf": "a", "blob": "\xff\x00", "compose.yaml": `services:
  app: {image: "nginx:1", volumes: ["./site.conf:/etc/site.conf:ro"], secrets: [pw], configs: [blob]}
secrets: {pw: {file: pw}, unused: {file: pw}}
configs: {blob: {file: blob}}`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	runOnM1(ctx, c, "stack deploy -c "+filepath.Join(dir, "compose.yaml")+" other")
	admin.Expect("POST /deploy/plan?"+stackForm("other", exportedFile(t, admin, "other"), "revision=1"), 200, "nothing to change", "!Deploy this plan")

	const login = "eyJ1c2VybmFtZSI6InUiLCJwYXNzd29yZCI6InAifQ=="
	svc := c.Service("other_app")
	next := proto.CloneOf(svc.GetSpec())
	pod.Main(next.GetTask()).Image, pod.Main(next.GetTask()).RegistryAuth = "nginx:1.1", login
	request := &controlpb.UpdateServiceRequest{Service: svc.GetId(), Version: svc.GetVersion(), Spec: next}
	if _, err := controlpb.NewServiceServiceClient(c.Control()).UpdateService(ctx, request); err != nil {
		t.Fatal(err)
	}
	before, file := c.Service("other_app"), exportedFile(t, admin, "other")
	deployFromPage(t, admin, stackForm("other", file, "revision=1"), "nothing to change")
	if c.Service("other_app").GetVersion() != before.GetVersion() || strings.Contains(file, "hunter2") || strings.Contains(file, login) {
		t.Errorf("the export leaks a secret, or changed the service:\n%s", file)
	}
	deployFromPage(t, admin, stackForm("other", strings.Replace(file, "replicas: 1", "replicas: 2", 1), "revision=1"),
		"replicas 1 2", "deployed again after you opened the editor", "1 to change", "!to remove")
	if after := c.Service("other_app").GetSpec().GetTask(); !proto.Equal(after, before.GetSpec().GetTask()) {
		t.Errorf("scaling changed the task to %v", after)
	}
	admin.Expect("GET /stacks/other/resources", 200, "secret other_unused unused", "config other_blob other_app", "config other_site.conf")
}

// variedFile has a pod, a job, a route, an autoscale policy, and values that need quoting.
const variedFile = `services:
  web:
    image: nginx:1
    command: ["a b", "c,d", "$$X", "", "'\""]
    environment: {A: "l1\nl2\r\n", B: "$$B, \"q\" ", C: "", D: "007", E: "\t<x>&amp;\u0085\u2028\ufeff"}
    deploy: {replicas: 2, resources: {reservations: {cpus: "0.1"}}}
    secrets: [pw]
    configs: [site]
    ports: ["80"]
    volumes: ["data:/d"]
    pre_start: [{image: "busybox:1", command: [x], per_replica: true}]
    x-muster: {routes: [{host: r.example.org, port: 80, tls: "off"}], autoscale: {min: 2, max: 5, cpu_percent: 50}}
  plain: {image: "nginx:1", depends_on: [web]}
  job: {image: "nginx:1", deploy: {mode: replicated-job}, x-muster: {job: {schedule: "@yearly"}}}
volumes: {data: {}}
secrets: {pw: {environment: PW}}
configs: {site: {content: "\n a\n\nb \n\n"}}
`

func checkEditChangesOnlyTheEditedFields(ctx context.Context, c *cluster.Cluster, admin *visitor.Visitor) {
	t := c.T()
	deployFromPage(t, admin, stackForm("varied", variedFile, "variables=PW=x"))
	runOnM1(ctx, c, "service scale -d varied_plain=3")
	running := submatch(t, admin.Expect("GET /stacks/varied/edit?export=1", 200), `(?s)<textarea id="compose"[^>]*>\n(.*?)</textarea>`)
	file := strings.ReplaceAll(running, "\n", "\r\n") // browsers submit forms with CRLF
	plan := admin.Expect("POST /deploy/plan?"+stackForm("varied", strings.ReplaceAll(file, "nginx:1", "nginx:3"), "revision=1", "prune=on"), 200, `: 3 to change\.`)
	for _, field := range captures(plan, `<tr><td>([^<\n]+)`) {
		if !strings.HasSuffix(field, "image") && !strings.HasSuffix(field, "image]") {
			t.Errorf("an edit of the images also changes %s: %s", field, plan.Body)
		}
	}
}

func checkRejectedFiles(team *visitor.Visitor) {
	const web = "services:\r\n  web:\r\n    image: nginx:1\r\n"
	for form, want := range map[string]string{
		stackForm("shop", "\ufeff"+web+"    env_file: app.env\r\n    oops: <b>"): `2 problems found.*compose.yaml:4: .*local files.* 4 \| env_file: app.env .* 5 \| oops: &lt;b&gt;`,
		stackForm("shop", web+" bad: ["):                                         `compose.yaml:\d: invalid YAML`,
		stackForm("shop", shopFile, "variables=TAG=1"):                           "variable PW has no value: add it to .*Variables",
		stackForm("shop", web, "variables=A=1\nhunter2"):                         "line 2 of the variables",
		stackForm("shop", web+"#"+strings.Repeat("x", 512<<10)):                  "larger than 512KiB",
		stackForm("shop", web, "drift=maybe"):                                    "drift",
		stackForm("shop", "services: {a: {image: 'nginx:${TAG}'}}"):              "variable TAG is not set",
		stackForm("shop", web+"    deploy: {replicas: abc}"):                     "replicas: .*abc.*: must be an integer",
		stackForm("shop", web+"    read_only: abc"):                              "read_only: .*abc.*: must be true or false",
		stackForm("shop", strings.Repeat("x", 6<<20)):                            "the form is too large",
		stackForm("shop", strings.Repeat("---\napiVersion: v1\nkind: Pod\n", 9)): "is a Kubernetes manifest.*kubectl",
		stackForm("shop", ""):                                                    "empty",
		stackForm("<b>", web):                                                    "stack name .*&lt;b&gt;",
	} {
		team.Expect("POST /deploy/plan?"+form, 400, want, "!hunter2|Deploy this plan")
	}
	team.Expect("POST /deploy/plan?"+stackForm("other", web), 403, "!other_app")
	team.Expect("POST /deploy?"+stackForm("shop", web), 409, "show the plan again")
	team.Expect("GET /stacks/shop", 404)
}

func checkDeployAndRollback(ctx context.Context, c *cluster.Cluster, team *visitor.Visitor) {
	t := c.T()
	c.Script("nginx:2", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 3}})
	deployFromPage(t, team, stackForm("shop", shopFile, "variables=TAG=1\r\nexport PW='hunter$2'"), "create secret shop_pw", "shop_web image nginx:1; 2 replicas", "7 to create", "!hunter")
	live := team.Follow("/stacks/shop")
	live.Await(time.Minute, "3 of 3 tasks running Revision 1: deploy by ci.* volume shop_data data on m1 shop_db")
	team.Expect("POST /deploy/plan?"+stackForm("shop", exportedFile(t, team, "shop"), "revision=1"), 200, "nothing to change", "!Deploy this plan")

	broken := stackForm("shop", shopFile, "variables=TAG=2\nPW=hunter$2")
	stale := approved(t, team.Expect("POST /deploy/plan?"+broken, 200, "already exists", "task.image nginx:1 nginx:2", "slots to replace: 1, 2", "!stack.image"))
	runOnM1(ctx, c, "service scale shop_web=3")
	team.Expect("POST /deploy?"+broken+stale, 409, "changed manually.*Manual changes")
	team.Expect("POST /deploy?"+broken+"&drift=overwrite"+stale, 409, "show the plan again")
	deployFromPage(t, team, broken+"&drift=overwrite", `replicas \(reverts a manual change\) 3 2`)
	live.Await(time.Minute, `of 3 tasks up to date .* Rollouts .* shop_web \d of 2`)
	live.Await(5*time.Minute, `shop_web : .*(exit|status).* 3.* Roll back…`)
	team.Expect("GET /stacks/shop", 200, "shop_web : rollout paused", "route shop.example.org/ port 80, TLS off shop_web", "secret shop_pw shop_web", "!s3cret")
	team.Expect("GET /stacks", 200, `shop .* \(shop_web\) 2 ./3 2 ci`, "!other|loose")
	team.Expect("GET /", 200, `All stacks .* shop .* \(shop_web\)`, `!\bother|loose`)
	team.Expect("GET /stacks/shop/diff", 200, "revision 1 to revision 2", "change service shop_web", "&lt;b&gt;s3cret-1.*s3cret-2", "!shop_db|stack.image")
	team.Expect("GET /services/shop_web/history", 200, "Image nginx:1 nginx:2", "!stack.image")

	back := approved(t, team.Expect("GET /stacks/shop/rollback", 200, "task.image nginx:2 nginx:1", "Roll back to revision 1"))
	team.Expect("POST /stacks/shop/rollback?to=2"+back, 409)
	time.Sleep(time.Second)
	team.Expect("POST /stacks/shop/rollback?to=1"+back, 200)
	live.Await(5*time.Minute, "shop running .* 3 of 3 tasks running Revision 3: rollback to 1")
	team.Expect("POST /stacks/shop/rollback?to=1"+back, 409, "has changed")
	team.Expect("GET /stacks/shop/rollback", 409, "select the target revision", "!--to")

	renamed := stackForm("shop", strings.NewReplacer("  web:", "  www:", "host: shop", "host: www").Replace(shopFile), "variables=TAG=1\nPW=hunter$2")
	team.Expect("POST /deploy/plan?"+renamed, 200, "shop_web is no longer in the file; the option .*Prune", "!to remove")
	team.Expect("GET /stacks/shop/diff?from=1&to=3", 200, "same spec in both")
	team.Expect("GET /stacks/shop/diff?from=3&to=2", 200, "Image nginx:1 nginx:2")
	checkHiddenValues(c)
	deployFromPage(t, team, renamed+"&prune=on", "remove service shop_web")
	team.Expect("GET /stacks/shop/diff?from=4&to=1", 200, "create service shop_web remove service shop_www")
	team.Expect("GET /stacks/shop/diff?from=1&to=2", 200, "no longer contains both specs")
	team.Expect("GET /stacks/shop/diff?from=9", 404, "no revision 9")
	team.Expect("GET /stacks/shop/diff?to=x", 400)
	team.Expect("GET /stacks/shop/history", 200, `4 current .* ci deploy &#43;shop_www, -shop_web`, "rollback to 1", "Roll back to 3")
	live.Await(time.Minute, "3 of 3 tasks running Revision 4")
}

// checkHiddenValues requests the pages with a viewer's link, and with a cookie that lacks the CSRF token.
func checkHiddenValues(c *cluster.Cluster) {
	visitor.WithLink(c, session.Viewer).Expect("GET /stacks/shop/diff", 200, "Image nginx:2 nginx:1", `KEY \(hidden\)`, "!s3cret")
	cookie := visitor.WithLink(c, session.Admin)
	cookie.Header.Del("X-Csrf-Token")
	for _, page := range []string{"diff", "edit", "rollback?to=2"} {
		cookie.Expect("GET /stacks/shop/"+page, 200, "!s3cret|HOME")
	}
}

func checkStackRoles(c *cluster.Cluster, admin, team *visitor.Visitor) {
	admin.Expect("GET /stacks", 200, "other running 1 2/2 3 dashboard:admin", `Services in no stack \(1\).* loose running`)
	admin.Expect("GET /stacks?q=SHO", 200, "shop running", "!other")
	for _, viewer := range []*visitor.Visitor{visitor.WithLink(c, session.Viewer), visitor.AsUser(c, "eve", "viewer")} {
		viewer.Expect("GET /stacks", 200, "!Deploy a stack")
		viewer.Expect("GET /stacks/shop/history", 200, "Diff", "!Roll back to|Restart|Edit|Remove")
		viewer.Expect("GET /stacks/shop/edit", 403)
	}
	operator := visitor.WithLink(c, session.Operator)
	operator.Expect("GET /stacks/shop/rollback?to=1", 200, "cannot apply this plan")
	operator.Expect("POST /deploy", 403)
	operator.Expect("POST /deploy/plan?"+stackForm("shop", exportedFile(c.T(), operator, "shop")), 200, "nothing to change")
	operator.Expect("POST /deploy/plan?"+stackForm("shop", shopFile, "variables=TAG=1\nPW=guess"), 403, "content of a secret")
	team.Expect("GET /stacks/shop/logs", 200, `shop_db\.1 hello`, "!other|loose")
	team.Expect("GET /stacks/shop/events", 200, "shop", "!other|loose")
	team.Expect("GET /stacks/shop/stats", 200, "!other|loose")
	for _, page := range []string{"", "/resources", "/logs", "/history", "/diff", "/edit", "/rollback", "/remove"} {
		team.Expect("GET /stacks/other"+page, 403, "!other_")
	}
	team.Expect("POST /stacks/other/restart", 403)
}

func checkNamespace(ctx context.Context, c *cluster.Cluster, admin *visitor.Visitor) {
	write := func(objects *clusterpb.ObjectSet) {
		kube := kubepb.NewKubeServiceClient(c.Control())
		read, err := kube.AuthorizeRead(ctx, &kubepb.AuthorizeRequest{})
		if err == nil {
			_, err = kube.WriteDocuments(ctx, &kubepb.WriteDocumentsRequest{
				Stack: "kube", Index: read.GetIndex(), Objects: objects, Put: []*clusterpb.Document{{Resource: "namespaces", Name: "kube", Content: []byte("{}")}},
			})
		}
		if err != nil {
			c.T().Fatal(err)
		}
	}
	write(nil)
	admin.Expect("GET /stacks?q=kubernetes", 200, "kube Kubernetes no services", "!shop")
	admin.Expect("GET /stacks/kube/logs", 200, "!hello")
	workload := proto.CloneOf(c.Service("loose").GetSpec())
	workload.Name, workload.Labels = "kube_api", map[string]string{kubename.OwnerLabel: "deployments/api"}
	write(&clusterpb.ObjectSet{Services: []*clusterpb.DeclaredService{{Spec: workload}}})
	admin.Expect("GET /stacks/kube", 200, "Type Kubernetes namespace", "kubectl -n kube apply", "kube_api", "!Edit|History")
	admin.Expect("GET /stacks/kube/edit", 409, "kubectl -n kube")
	admin.Expect("POST /stacks/kube/remove", 409, "kubectl -n kube")
	admin.Expect("POST /deploy/plan?"+stackForm("kube", "services: {a: {image: nginx}}"), 409, "is a Kubernetes namespace")
}

func checkStackRemoval(ctx context.Context, c *cluster.Cluster, team *visitor.Visitor) {
	t := c.T()
	stale := approved(t, team.Expect("GET /stacks/shop/remove", 200, "2 services: shop_db, shop_www", "2 secrets", `shop_data \(data on m1\)`))
	team.Expect("POST /stacks/shop/restart", 200)
	if c.Service("shop_db").GetRestarts() == 0 {
		t.Error("shop_db was not restarted")
	}
	team.Expect("POST /stacks/shop/remove?"+stale, 409, "has changed")
	create := "volume create --label " + shopLabel + " shop_extra"
	runOnM1(ctx, c, create, "service update -d --mount-add target=/scratch shop_www")
	stale = approved(t, team.Expect("GET /stacks/shop/remove", 200, "shop_extra", "1 anonymous volume: /scratch of shop_www"))
	staleVolume := hiddenField(t, team.Expect("GET /volumes/shop_extra", 200), "data")
	time.Sleep(time.Second)
	runOnM1(ctx, c, "volume rm shop_extra", create)
	team.Expect("POST /stacks/shop/remove?volumes=delete"+stale, 409, "has changed")
	team.Expect("POST /volumes/shop_extra/remove?"+staleVolume, 409, "has changed")
	team.Expect("POST /stacks/shop/remove?volumes=delete"+approved(t, team.Expect("GET /stacks/shop/remove", 200)), 200)
	team.Follow("/stacks").Await(time.Minute, "No stacks yet")
	time.Sleep(time.Minute)
	if r := c.Nodes["m1"].Muster(ctx, "volume", "ls"); r.Status != 0 || strings.Contains(r.Out, "shop_data") {
		t.Errorf("after the removal: %+v", r)
	}
}
