package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestDashboardInABrowser uses a daemon's dashboard from another machine, over TLS.
func TestDashboardInABrowser(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "chromium")
	c := fleet.Start(t, 2, 1, "--dashboard-addr", ":2378")
	manager := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	if r := manager.Muster("service", "create", "-d", "-p", "2378:80", "busybox:latest"); !strings.Contains(r.Stderr, "listens on it") {
		t.Errorf("publishing the dashboard's port was not rejected: %+v", r)
	}
	// Keep the tasks of a crash loop, because events link to them.
	manager.MustMuster("swarm", "update", "--task-history-limit", "100")
	b := browser.Start(t, &c.Clients[0].Namespace)
	b.LoadAxe(t)
	home := signInWithLink(b, manager)
	b.AwaitText("main", "No (stacks|services) yet")
	checkFrame(b)

	t.Log("an admin deploys a stack, breaks it, finds the cause and rolls it back")
	breakAndRollBack(b, "shop")
	updateService(t, c, b)
	useShell(t, c, b, home)

	t.Log("the charts show that history")
	checkCharts(b, home, "shop")

	t.Log("every page is checked")
	createObjectsWithMarkup(t, c)
	site := checkEveryPage(t, b, home)

	t.Log("a scoped deployer does the same, and sees nothing of other teams")
	signInAsDeployer(b, manager, "blog")
	breakAndRollBack(b, "blog")
	checkIsolation(t, b, home, site)

	signInWithLink(b, manager)
	loseNodeAndSession(t, c, b, home)
}

// checkFrame checks the header, the list of shortcuts, and the menu of a narrow screen.
func checkFrame(b *browser.Browser) {
	b.CheckPage("body")
	b.Type("?")
	b.AwaitText("#keys:popover-open", "Stacks")
	b.Screenshots("keys")
	b.CheckPage("#keys")
	b.Type("\x1b")
	b.Screen(400, 800, "light")
	b.Await(`!$("#sections").checkVisibility()`)
	b.Click("#menu")
	b.Screenshots("menu")
	b.Type("\t\t\r")
	b.AwaitText("h1", "Stacks")
	b.Screen(1280, 800, "light")
	b.Type("go")
	b.AwaitText("h1", "Overview")
}

// signInWithLink signs in with a one-time link, and returns the dashboard's address.
func signInWithLink(b *browser.Browser, manager *nodes.Node) (home string) {
	link := strings.TrimSpace(manager.MustMuster("dashboard"))
	b.Open(link)
	b.Click("button")
	b.AwaitText("h1", "Overview")
	home, _, _ = strings.Cut(link, "/login")
	return home
}

func signInAsDeployer(b *browser.Browser, manager *nodes.Node, stack string) {
	manager.MustMuster("user", "create", "--role", "deployer,stack="+stack, "alice")
	token := strings.TrimSpace(manager.MustMuster("token", "create", "alice"))
	b.Click("#logout button")
	b.Await(`$("[name=user-token]")`)
	b.CheckPage("body")
	b.Screenshots("sign-in")
	b.Fill("[name=user-token]", token)
	b.Type("\r")
	b.AwaitText("#logout", "alice")
}

const dashboardStack = `services:
  front:
    image: busybox:latest
    command: sleep 1d
    stop_grace_period: 0s
  api:
    image: busybox:latest
    command: [sh, -c, 'echo reading the configuration; : $${DATABASE_URL?is not set}; exec sleep 1d', api]
    environment:
      %s: postgres://db/orders
    stop_grace_period: 0s
    deploy:
      restart_policy: {delay: 100ms}
      update_config: {monitor: 1s}
      rollback_config: {monitor: 100ms}
`

// breakAndRollBack deploys a stack from the page, and then a revision that crashes.
func breakAndRollBack(b *browser.Browser, stack string) {
	plan := func(variable string) {
		b.Fill("#compose", fmt.Sprintf(dashboardStack, variable))
		b.Click("#show-plan")
		b.AwaitText("#plan", stack+"_api")
		b.Screenshots(stack + "-plan")
	}
	b.Type("gt")
	b.Click("#new-stack")
	b.Fill("#stack-name", stack)
	b.Fill("#compose", "services: {api: {imag: busybox}}")
	b.ExpectHTTPError()
	b.Click("#show-plan")
	b.AwaitText("#plan .problem", "imag: unknown key")
	plan("DATABASE_URL")
	b.Click("#deploy")
	b.AwaitText("#service-"+stack+"_api", "running 1/1")

	b.Click(`.tabs [href$="/edit"]`)
	b.Await(`$("#compose")?.value.includes("DATABASE_URL")`)
	plan("DATABASE_URI")
	b.Fill("#variables", "A=1")
	b.Await(`$("#deploy").disabled`) // the plan is out of date
	b.Click("#show-plan")
	b.Await(`!$("#deploy").disabled`)
	b.CheckPage("main")
	b.Click("#deploy")
	b.AwaitText("#service-"+stack+"_api .status.bad", "rollout paused|crash loop|exits immediately")
	b.AwaitText("#findings", stack+"_api")
	b.AwaitText(".problem", "DATABASE_URL: is not set")
	b.Screenshots(stack + "-crashing")
	b.Type("go")
	b.AwaitText("h1", "Overview")
	b.AwaitText(".problem", "DATABASE_URL: is not set")
	b.Screenshots(stack + "-overview")
	b.CheckPage("main")
	b.Click(`main [href="/stacks/` + stack + `"]`)

	b.Click(`.tabs [href$="/timeline"]`)
	b.AwaitText("tr", "deploy stack "+stack)
	b.AwaitText("tr", "error service "+stack+"_api") // the timeline omits a finding that ends within seconds
	b.Type("1")
	b.Click("#undo")
	b.AwaitText("ins", "DATABASE_URL")
	b.Click("#roll-back")
	b.AwaitText("#confirm[open]", stack)
	b.Screenshots(stack + "-confirm")
	b.Type("\r") // Cancel has the focus
	b.Await(`!$("#confirm").open && document.activeElement.id == "roll-back" && !$("#toast").textContent`)
	b.Type("\r")
	b.Await(`$("#confirm").open`)
	b.CheckPage("#confirm") // CheckPage leaves the focus on the last button
	b.Type("\r")
	b.AwaitText("#service-"+stack+"_api", "running 1/1")
	b.Await(`!$(".problem")`)
}

func updateService(t *testing.T, c *fleet.Fleet, b *browser.Browser) {
	t.Helper()
	b.Type("gs")
	b.AwaitText("h1", "Services")
	t.Log("a new service appears and is reachable by keyboard")
	c.Nodes[0].MustMuster("service", "create", "-d", "--name", "web", "--replicas", "2", "--env", "V=1", "--stop-grace-period", "0s",
		"--update-monitor", "100ms", "--restart-delay", "100ms", "busybox:latest", "sh", "-c", `echo "<b>version $V</b>"; exec sleep 1d`)
	b.AwaitText("#service-web", "running 2/2")
	b.Type("/web\r")
	b.Await(`location.search == "?q=web"`)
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
	b.Eval(`window.row = $("#slot-2")`)
	b.Fill("[name=replicas]", "7")
	b.Click("#do-Promote button")
	b.AwaitText("#rollout", "2 of 2 up to date .*completed")
	b.Await(`row.isConnected && $("[name=replicas]").value == 7`) // the page was updated in place

	for tab, want := range map[string]string{"logs": "<b>version 2</b>", "stats": `web\.2 .*iB / `, "events": "service web update", "why": "Diagnose again"} {
		b.Click(`.tabs [href$="/` + tab + `"]`)
		b.Await(`location.pathname.endsWith("/` + tab + `")`)
		b.AwaitText("main", want)
	}
}

func useShell(t *testing.T, c *fleet.Fleet, b *browser.Browser, home string) {
	t.Helper()
	manager := c.Nodes[0]
	t.Log("a shell on the other node")
	manager.MustMuster("service", "create", "-d", "--name", "far", "--constraint", "node.role==worker", "--hostname", "far-away", "busybox:latest", "sleep", "1d")
	c.AwaitRunning("far", 1)
	openShell(b, home, c.Running(manager, "far")[0])
	b.Type("seq 200000; echo $(hostname) $((6*7))\r") // exceeds the shell's output window
	b.AwaitText("#terminal", "far-away 42")
	b.Screenshots("shell")
	b.Type(`s=$(stty size); echo $((1+1))go; while [ "$s" = "$(stty size)" ]; do sleep 0.1; done; exit 3` + "\r")
	b.AwaitText("#terminal", "2go")
	b.Screen(1000, 800, "light")
	b.AwaitText("output", "exit status 3")
}

func loseNodeAndSession(t *testing.T, c *fleet.Fleet, b *browser.Browser, home string) {
	t.Helper()
	manager, worker := c.Nodes[0], c.Nodes[1]
	t.Log("a node is killed")
	b.Open(home + "/nodes")
	b.AwaitText("tr", worker.Name+" ready")
	worker.Kill()
	b.AwaitText("tr", worker.Name+" down")
	b.Await(fmt.Sprintf(`$$("tr").some(row => row.innerText.includes(%q) && $$("[title^='web.'][title$=': running']", row).length == 2)`, manager.Name))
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
	b.ExpectHTTPError()
	b.Click("#logout button")
	b.AwaitText("#toast a", "Sign in again")
	b.Eval(`void (window.fetch = () => Promise.reject(new TypeError("Failed to fetch")))`)
	b.Eval(`$("#logout button").click()`)
	b.AwaitText("#toast", "the dashboard is not responding")
}

func openShell(b *browser.Browser, home string, in fleet.Task) {
	b.Open(home + "/tasks/" + in.ID + "/shell")
	b.Click("#shell button:enabled")
	b.AwaitText("#terminal", "#")
}
