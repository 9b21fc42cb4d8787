package golden

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/releases"
)

// goldenExchange is a request and its expected response. Each header has the form "NAME: VALUE".
type goldenExchange struct {
	url, header string
	// body makes the request a POST.
	body        string
	status      int
	wantHeaders []string
}

// await repeats the request until the manager sends the expected response.
func (e goldenExchange) await(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	method := http.MethodGet
	if e.body != "" {
		method = http.MethodPost
	}
	c.Eventually(fmt.Sprint(e.url, " to respond with ", e.status), fleet.Converge, func() error {
		request := story.Try(http.NewRequestWithContext(t.Context(), method, e.url, strings.NewReader(e.body))).Must(t)
		if name, value, ok := strings.Cut(e.header, ": "); ok {
			request.Header.Set(name, value)
		}
		response, err := goldenClient(c, c.Nodes[0]).Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != e.status {
			return fmt.Errorf("the status is %s", response.Status)
		}
		for _, want := range e.wantHeaders {
			if name, value, _ := strings.Cut(want, ": "); !strings.HasPrefix(response.Header.Get(name), value) {
				return fmt.Errorf("the headers are %v, want %s", response.Header, want)
			}
		}
		return nil
	})
}

// checkRouteOptions checks the effect of the stored route options and trusted proxy.
func checkRouteOptions(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	login := func(password string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("ann:"+password))
	}
	for _, e := range []goldenExchange{
		{url: "https://login.test", header: login("secret"), status: 200, wantHeaders: []string{"Strict-Transport-Security: max-age=", "X-Frame-Options: DENY"}},
		{url: "https://login.test", header: login("wrong"), status: 401, wantHeaders: []string{`WWW-Authenticate: Basic realm="staff"`}},
		{url: "https://www.login.test/cart", status: 301, wantHeaders: []string{"Location: https://login.test/cart"}},
		{url: "https://api.test", header: "Origin: https://app.test", status: 200, wantHeaders: []string{"Access-Control-Allow-Origin: https://app.test"}},
		{url: "https://api.test", body: "more than sixteen bytes", status: 413},
		{url: "https://api.test/slow", status: 429},
		{url: "https://sso.test", status: 200},
		{url: "https://sso.test/closed", status: 503}, // its authentication server has no running task
		{url: "https://internal.test/admin", header: "X-Forwarded-For: 192.0.2.7", status: 200},
		{url: "https://internal.test/admin", status: 403},
	} {
		e.await(t, c)
	}
}

// checkRoles checks that the stored roles of two users and the binding of a service account allow exactly their rights.
func checkRoles(t *testing.T, c *fleet.Fleet, release releases.Release) {
	t.Helper()
	manager, muster := c.Nodes[0], contextClient(t, release, c.Nodes[1])
	const update = " service update --detach --label-add checked=yes "
	if r := muster("--context deployer" + update + "shop_app"); r.Exit != 0 {
		t.Errorf("the deployer cannot update a service in the scope: %+v", r)
	}
	story.FailsWith(t, muster("--context deployer service create --detach --name other server:1"), "needs the role deployer with a scope")
	story.FailsWith(t, muster("--context token"+update+"shop_app"), "needs the role deployer")

	token := filepath.Join(t.TempDir(), "token")
	manager.MustMuster("cp", "--follow-link", "team_app.1:/var/run/secrets/kubernetes.io/serviceaccount/token", token)
	bearer := "Authorization: Bearer " + string(story.Try(os.ReadFile(token)).Must(t))
	for path, status := range map[string]int{"configmaps/settings": 200, "secrets/password": 403} {
		goldenExchange{url: "https://" + manager.Addr.String() + ":6443/api/v1/namespaces/team/" + path, header: bearer, status: status}.await(t, c)
	}
}
