package findings

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestRouteTraffic sends requests through the proxies of two nodes, to a route whose tasks refuse them.
func TestRouteTraffic(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	manager := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("service", "create", "-q", "--name", "web", "--route", "web.test,tls=off", "--route", "web.test/api,port=81,tls=off",
		"busybox", "httpd", "-f", "-h", "/")
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: fleet.RoundRobin(&c.Clients[0].Namespace, c.Nodes...)}}
	nodes.Eventually(t, "the finding", time.Minute, func() error {
		if response, err := client.Get("http://web.test/api/%1b"); err == nil {
			response.Body.Close()
		}
		if out := manager.MustMuster("findings", "--format", "{{.Code}} {{.Subject}}"); !strings.Contains(out, "route-failing web.test/api\n") {
			return fmt.Errorf("findings: %q", out)
		}
		return nil
	})
	if out := manager.MustMuster("route", "stats"); !regexp.MustCompile(`(?m)^web.test +/api +web +\d\d+ .* 100.0% +\d`).MatchString(out) {
		t.Errorf("route stats:\n%s", out)
	}
	out := manager.MustMuster("route", "logs", "--status", "502", "--service", "web", "web.test")
	for _, n := range c.Nodes {
		if want := fmt.Sprintf(`%s %s GET web.test/api/\x1b 502 `, n.Name, c.Clients[0].Addr); !strings.Contains(out, want) {
			t.Errorf("route logs has no %q:\n%s", want, out)
		}
	}
}
