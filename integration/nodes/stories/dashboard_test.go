package stories

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestDashboardInABrowser uses a daemon's dashboard from another machine, over TLS.
func TestDashboardInABrowser(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "chromium")
	c := fleet.Start(t, 2, 1, "--dashboard-addr", ":2378")
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	if r := manager.Muster("service", "create", "-d", "-p", "2378:80", "busybox:latest"); !strings.Contains(r.Stderr, "listens on it") {
		t.Errorf("publishing the dashboard's port was not rejected: %+v", r)
	}
	link := strings.TrimSpace(manager.MustMuster("dashboard"))
	home, _, _ := strings.Cut(link, "/login")
	b := browser.Start(t, &c.Clients[0].Namespace)
	b.Open(link)
	b.Click("button")
	b.AwaitText("main", "No services yet")

	t.Log("a new service appears and is reachable by keyboard")
	manager.MustMuster("service", "create", "-d", "--name", "web", "--replicas", "2", "--env", "V=1", "--stop-grace-period", "0s",
		"--update-monitor", "100ms", "--restart-delay", "100ms", "busybox:latest", "sh", "-c", `echo "<b>version $V</b>"; exec sleep 1d`)
	b.AwaitText("#service-web", "running 2/2")
	b.Type("gs")
	b.AwaitText("h1", "Services")
	b.Type("j\r")
	b.AwaitText("#rollout", "2 of 2 up to date")

	t.Log("an update is planned, applied and followed")
	b.Type("8")
	b.AwaitText("button", "Show plan")
	b.Type("/--env-add V=2 --update-canary 1\r")
	b.AwaitText("ins", "V=2")
	b.Screenshots("plan")
	b.Click("#apply button")
	b.AwaitText(".heading .status", "canary")
	b.AwaitText("tr", "canary running")
	b.Screenshots("canary")
	b.Eval(`window.row = $("#slot-2"); $("[name=replicas]").value = 7`)
	b.Click("#do-Promote button")
	b.AwaitText("#rollout", "2 of 2 up to date .*completed")
	b.Await(`row.isConnected && $("[name=replicas]").value == 7`) // the page was updated in place

	t.Log("logs, stats and why fit a narrow screen")
	for tab, want := range map[string]string{"logs": "<b>version 2</b>", "stats": `web\.2 .*iB / `, "events": "service web update", "why": "Diagnose again"} {
		b.Open(home + "/services/web/" + tab)
		b.AwaitText("main", want)
		b.Screenshots(tab)
		b.Screen(400, 800, "dark")
		b.Await("document.documentElement.scrollWidth <= 400")
	}
	b.Screen(1280, 800, "light")

	t.Log("a shell on the other node")
	manager.MustMuster("service", "create", "-d", "--name", "far", "--constraint", "node.role==worker", "--hostname", "far-away", "busybox:latest", "sleep", "1d")
	c.AwaitRunning("far", 1)
	openShell(b, home, c.Running(manager, "far")[0])
	b.Type("seq 200000; echo $(hostname) $((6*7))\r") // more output than may be in flight
	b.AwaitText("#terminal", "far-away 42")
	b.Screenshots("shell")
	b.Type(`s=$(stty size); echo $((1+1))go; while [ "$s" = "$(stty size)" ]; do sleep 0.1; done; exit 3` + "\r")
	b.AwaitText("#terminal", "2go")
	b.Screen(1000, 800, "light")
	b.AwaitText("output", "exit status 3")

	t.Log("a node is killed")
	b.Open(home + "/nodes")
	b.AwaitText("tr", worker.Name+" ready")
	worker.Kill()
	b.AwaitText("tr", worker.Name+" down")
	b.AwaitText("tr", manager.Name+` ready .*web\.1 web\.2`)
	b.Screenshots("node-down")
	b.Open(home + "/services/web/logs")
	b.AwaitText("#log", "version 2")

	t.Log("a shell exits when its session ends")
	c.AwaitRunning("web", 2, worker)
	openShell(b, home, c.Running(manager, "web")[0])
	b.Type("exec sleep 4242\r")
	b.AwaitText("#terminal", "4242")
	awaitSleepers := func(want int) {
		c.Eventually(fmt.Sprint(want, " of the shell's processes"), fleet.Converge, func() error {
			if have := c.PIDs("sleep 4242")[manager.Name]; len(have) != want {
				return fmt.Errorf("running processes: %v", have)
			}
			return nil
		})
	}
	awaitSleepers(1)
	b.Eval(`fetch("/logout", {method: "POST", headers: {"X-Csrf-Token": localStorage.csrf}})`) // as from another tab
	awaitSleepers(0)
	b.AwaitText("output", "the session has ended")
}

func openShell(b *browser.Browser, home string, in fleet.Task) {
	b.Open(home + "/tasks/" + in.ID + "/shell")
	b.Click("#shell button:enabled")
	b.AwaitText("#terminal", "#")
}
