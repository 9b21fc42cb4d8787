package dashboard

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/muster/muster/integration/browser"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const commentedStack = `# The shop
services:
  web:   # the front end
    image: "busybox:${TAG}"
    command: sleep 1d

    stop_grace_period: 0s
    secrets: [pw]
secrets: {pw: {environment: PW}}
`

// TestDashboardServesATeam uses the dashboard through its route on a worker. Browsers resolve *.localhost themselves.
func TestDashboardServesATeam(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "chromium")
	const home = "https://dash.localhost"
	c := fleet.Start(t, 2, 0, "--dashboard-addr", ":2378")
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("swarm", "update", "--dashboard-route", "dash.localhost,tls=internal")
	manager.MustMuster("user", "create", "--role", "deployer,stack=shop", "alice")
	token := strings.TrimSpace(manager.MustMuster("token", "create", "alice"))
	c.Eventually("the dashboard's route", fleet.Converge, func() error { return getThroughProxy(t.Context(), worker, home+"/login") })

	b := browser.Start(t, &worker.Namespace)
	b.LoadAxe(t)
	b.Open(home + "/login")
	b.Fill("[name=user-token]", token)
	b.Type("\r")
	b.AwaitText("#logout", "alice")
	b.AwaitText("#live", "^live")
	editAndAddDomain(b, home)

	openShell(b, home, c.Running(manager, "shop_web")[0])
	b.Type("cat /run/secrets/pw\r")
	b.AwaitText("#terminal", "hunter2")
}

func editAndAddDomain(b *browser.Browser, home string) {
	deploy := func() {
		b.Click("#show-plan")
		b.Click("#deploy")
		b.AwaitText("#service-shop_web", "running 1/1")
	}
	expectEditor := func(file string) {
		b.Open(home + "/stacks/shop/edit")
		b.Await(fmt.Sprintf(`$("#compose")?.value === %q && $("#variables").value === "TAG=latest\nPW=(hidden)"`, file))
	}
	b.Open(home + "/deploy")
	b.Fill("#stack-name", "shop")
	b.Fill("#compose", commentedStack)
	b.Fill("#variables", "TAG=latest\nPW=hunter2")
	deploy()

	expectEditor(commentedStack)
	edited := strings.Replace(commentedStack, "# The shop", "# Our shop", 1)
	b.Fill("#compose", edited)
	deploy()

	b.Open(home + "/services/shop_web/update")
	b.Fill("#add-domain [name=host]", "shop.example.org")
	b.Eval(`$("#add-domain select").value = "internal"`)
	b.CheckPage("main")
	b.Click("#add-domain button")
	b.AwaitText(".banner", "was added")
	b.CheckPage("main")
	deploy()
	expectEditor(strings.Replace(edited, "front end\n", "front end\n    x-muster:\n      routes:\n        - \"host=shop.example.org,port=80,tls=internal\"\n", 1))
	b.Open(home + "/routes")
	b.AwaitText("main", "shop.example.org")
}

// getThroughProxy requests a URL from a node's own proxy, and fails for an error of the proxy.
func getThroughProxy(ctx context.Context, n *nodes.Node, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // only a readiness check
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return n.Dial(ctx, network, "127.0.0.1:443")
		},
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusNotFound {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	return nil
}
