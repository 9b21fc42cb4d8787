package dashboard

import (
	"bufio"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestDashboardContainersAndImages covers the pages whose objects exist only on real nodes, and the line endings that a
// real browser sends.
func TestDashboardContainersAndImages(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "chromium")
	c := fleet.Start(t, 2, 1, "--dashboard-addr", ":2378")
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("run", "-d", "--name", "near", "--stop-timeout", "0", "-p", "8081:80", "-v", "notes:/notes", "--label", "a=<i>b</i>",
		"--health-cmd", "echo '<u>fine</u>'", "--health-interval", "200ms", "busybox:latest", "sleep", "1d")
	worker.MustMuster("run", "-d", "--name", "far", "busybox:latest", "sh", "-c", "echo '<b>last words</b>'; exit 3")
	link := strings.TrimSpace(manager.MustMuster("dashboard"))
	home, _, _ := strings.Cut(link, "/login")
	b := browser.Start(t, &c.Clients[0].Namespace)
	b.Open(link)
	b.Click("button")
	b.AwaitText("main", "No services yet")
	confirm := func(button, prompt string) {
		t.Helper()
		b.Click(button)
		b.AwaitText("#confirm", prompt)
		b.Click("#confirm-yes")
	}

	t.Log("a container on another node can be read, but not changed")
	b.Open(home + "/containers")
	b.AwaitText("tbody", `far failed, exit code 3.* near running, healthy .*8081->80/tcp`)
	b.Screenshots("containers")
	b.Click("tbody a")
	b.AwaitText("main", "Only its own node can change")
	b.AwaitText(".problem", "<b>last words</b>")
	b.Await(`!$(".actions button")`)
	b.Click(".tabs a:last-child")
	b.AwaitText("#log", "<b>last words</b>")

	t.Log("a container on the manager is stopped, started and removed; from here on through a user's context")
	link = remoteDashboard(t, manager, &c.Clients[0].Namespace)
	home, _, _ = strings.Cut(link, "/login")
	b.Open(link)
	b.Click("button")
	b.AwaitText("main", "No services yet")
	b.Open(home + "/containers")
	b.AwaitText("main", "far failed.* near running.* Only the containers on "+manager.Name)
	b.Open(home + "/containers/near")
	b.AwaitText("main", `a=<i>b</i>.* passed <u>fine</u> .*/notes notes volume`)
	b.Screenshots("container")
	confirm("#do-Stop button", "Stop container near")
	b.AwaitText(".heading", "stopped, exit code 137")
	b.Click("#do-Start button")
	b.AwaitText(".heading", "starting|running")
	confirm("#do-Restart button", "Restart container near")
	b.AwaitText("#toast", "Restart: accepted")
	confirm("#do-Stop button", "Stop container near")
	b.AwaitText(".heading", "stopped")
	confirm("#do-Remove button", "volumes are kept: notes")
	b.AwaitText("h1", "Standalone containers")
	b.Open(home + "/volumes/notes")
	confirm("#do-Remove button", "All its data on node "+manager.Name)
	b.AwaitText("main", "No volumes yet")

	t.Log("only an image that neither a service nor a container uses is removed")
	b.Open(home + "/images/-/unused")
	b.AwaitText("main", "No unused images")
	worker.MustMuster("rm", "far")
	manager.MustMuster("service", "create", "-d", "--name", "web", "--replicas", "0", "busybox:latest")
	b.Open(home + "/images")
	b.AwaitText("tbody", "busybox:latest .* in use .* web "+manager.Name+", "+worker.Name)
	b.Screenshots("images")
	manager.MustMuster("service", "rm", "web")
	b.Click("tbody a")
	b.AwaitText("main", "Remove .*No service uses this image")
	b.Screenshots("image")
	b.Open(home + "/images/-/unused")
	b.Screenshots("unused-images")
	confirm("#prune button", "cannot be undone")
	b.AwaitText("main", "No images yet")

	t.Log("a config keeps its line endings")
	b.Open(home + "/configs/-/create")
	b.Eval(`$("[name=name]").value = "site"; $("#content").value = "\na\nb\n"`)
	b.Click("#create button")
	b.AwaitText("h1", "site")
	b.Open(home + "/configs/site/update")
	b.Await(`$("#content")`)
	b.Eval(`$("#content").value += "c"`)
	confirm("#update button", "Replace the content of config site")
	b.AwaitText(".facts", "Revision 2")
	if got := manager.MustMuster("config", "inspect", "--format", `{{printf "%q" .Spec.Data}}`, "site"); strings.TrimSpace(got) != `"\na\nb\nc"` {
		t.Errorf("the config contains %s", got)
	}
}

// remoteDashboard runs "muster dashboard" with an admin's context until the test ends, and returns its link.
func remoteDashboard(t *testing.T, manager *nodes.Node, in *nodes.Namespace) string {
	t.Helper()
	manager.MustMuster("user", "create", "--role", "admin", "ann")
	cmd := in.Command(t.Context(), filepath.Join(needs.Runtime(t, "muster"), "muster"), "dashboard", "--no-open", "--listen", "127.0.0.1:2390")
	cmd.Env = append(cmd.Environ(), "MUSTER_HOST=", "MUSTER_CONTEXT_DATA="+manager.MustMuster("context", "export", "ann", "-", "--user", "ann"))
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	link, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(link)
}
