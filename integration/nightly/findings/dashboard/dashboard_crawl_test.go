package dashboard

import (
	"bytes"
	"html"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/nodes/fleet"
)

// injected is markup that creates an element with the ID "injected" if a page fails to escape it, whether it appears in
// text, in an attribute or in a textarea.
const injected = `"'></textarea><img id=injected>`

const payrollStack = `services:
  db:
    image: busybox:latest
    command: [sh, -c, 'echo "$$NOTE"; exec sleep 1d']
    environment: {NOTE: &markup MARKUP}
    stop_grace_period: 0s
    volumes: [data:/data]
    secrets: [key]
    configs: [settings]
    deploy: {labels: {note: *markup}, update_config: {monitor: 100ms}}
    x-muster: {routes: [{host: payroll.test, port: 80, tls: internal}]}
  import:
    image: busybox:latest
    command: [sh, -c, 'echo "$$NOTE" >&2; exit 1']
    environment: {NOTE: *markup}
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
volumes: {data: {labels: {note: *markup}}}
networks: {default: {labels: {note: *markup}}}
secrets: {key: {file: content, labels: {note: *markup}}}
configs: {settings: {file: content}}
`

// createObjectsWithMarkup creates an object of every kind for the team payroll, with HTML in each free-text field. The
// cluster rejects HTML in names and node labels.
func createObjectsWithMarkup(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	manager, dir := c.Nodes[0], t.TempDir()
	compose := strings.Replace(payrollStack, "MARKUP", "'payroll "+strings.ReplaceAll(injected, "'", "''")+"'", 1)
	for name, content := range map[string]string{"compose.yaml": compose, "content": injected} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{
		{"stack", "deploy", "--detach", "-c", filepath.Join(dir, "compose.yaml"), "payroll"},
		{"user", "create", "--role", "deployer,stack=payroll", "payroll-ci"},
		{"token", "create", "--description", injected, "payroll-ci"},
		{"run", "-d", "--name", "payroll-tool", "--network", "none", "--label", "note=" + injected, "busybox:latest", "echo", injected},
		{"swarm", "backup", "keygen", filepath.Join(dir, "key")},
		{"swarm", "backup", "schedule", "set", "--recipients-file", filepath.Join(dir, "key.pub"), dir},
	} {
		if r := manager.Muster(args...); r.Exit != 0 {
			t.Errorf("%s: %+v", args, r)
		}
	}
	c.AwaitRunning("payroll_db", 1)
}

// unlinkedRoutes are the two routes that no page links to. checkEveryPage opens the page for unknown paths, and
// useShell opens the WebSocket.
var unlinkedRoutes = []string{"/", "/tasks/{name}/exec"}

// checkEveryPage crawls the dashboard as an admin, and checks the largest page of each route in the browser.
func checkEveryPage(t *testing.T, b *browser.Browser, home string) *browser.Site {
	t.Helper()
	site := b.Crawl(home+"/", 12)
	var withMarkup []string
	for route, pages := range site.Pages {
		if len(pages) == 0 && !slices.Contains(unlinkedRoutes, route) {
			t.Errorf("no link leads to %s", route)
		}
		for _, p := range pages {
			expectEscaped(t, p)
			if bytes.Contains(p.Body, []byte(html.EscapeString("<img id=injected>"))) {
				withMarkup = append(withMarkup, route)
			}
		}
		named := strings.NewReplacer("{name}", url.PathEscape(injected), "{$}", "").Replace(route)
		expectEscaped(t, site.Get(home+named+"?q="+url.QueryEscape(injected)))
	}
	for _, route := range []string{
		"/services/{name}/logs", "/services/{name}/spec", "/stacks/{name}/edit", "/users/{name}",
		"/volumes/{name}", "/configs/{name}/content", "/containers/{name}", "/containers/{name}/logs",
	} {
		if !slices.Contains(withMarkup, route) {
			t.Errorf("%s does not show the markup as text", route)
		}
	}
	for _, p := range site.Largest() {
		b.Open(p.URL)
		b.AwaitContent()
		b.Screenshots("real-" + p.Name())
		b.CheckPage("main")
	}
	b.ExpectHTTPError()
	b.Open(home + "/unknown")
	b.CheckPage("main")
	return site
}

func expectEscaped(t *testing.T, p browser.Page) {
	t.Helper()
	if p.Document == nil {
		return
	}
	for n := range p.Document.Descendants() {
		if browser.Attribute(n, "id") == "injected" {
			t.Errorf("%s does not escape markup inside of <%s>", p.URL, n.Parent.Data)
		}
	}
}

var otherTeams = regexp.MustCompile(`.{0,80}(payroll|shop_|/stacks/shop|/services/(web|far)\b).{0,80}`)

// checkIsolation checks two sets of pages as the signed-in user: the pages that this user's crawl finds, and the pages
// that the admin's crawl found.
func checkIsolation(t *testing.T, b *browser.Browser, home string, admin *browser.Site) {
	t.Helper()
	own := b.Crawl(home+"/", 12)
	if len(own.Pages["/stacks/{name}/logs"]) == 0 {
		t.Error("the user found no logs of its stack")
	}
	for route, pages := range own.Pages {
		for _, p := range admin.Pages[route] {
			pages = append(pages, own.Get(p.URL))
		}
		for _, p := range pages {
			// Skip pages that may echo another team's name from the URL: an error page repeats the path, and a filtered
			// page repeats the query.
			path, query, _ := strings.Cut(p.URL, "?")
			if p.Status != http.StatusOK && otherTeams.MatchString(path) || otherTeams.MatchString(query) {
				continue
			}
			if found := otherTeams.Find(p.Body); found != nil {
				t.Errorf("%s shows another team's data: %s", p.URL, found)
			}
		}
	}
}
