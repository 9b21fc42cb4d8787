package dashboard_test

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/codeflow"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/manager/login/logintest"
	"github.com/muster/muster/raftstore/state"
)

// dialFrom returns a function that connects from a node's host.
func dialFrom(n *cluster.Node) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		return cluster.NetworkOf(n).Dial(ctx, addr)
	}
}

type codeProvider struct{ *codeflow.Provider }

func startProvider(ctx context.Context, c *cluster.Cluster) codeProvider {
	port, addr, err := cluster.Listen(c.Leader(), 8443)
	if err != nil {
		c.T().Fatal(err)
	}
	p := codeflow.New(c.T(), port, addr)
	runOnM1(ctx, c, "auth oidc set --ttl 1h --client-id muster --issuer "+p.Issuer+" --ca "+p.CAFile, "auth oidc grant dev deployer,stack=shop")
	return codeProvider{p}
}

// authorize starts a sign-in, and returns the callback request of a browser whose user has the given claims.
func (p codeProvider) authorize(t *testing.T, v *visitor.Visitor, next string, claims logintest.Claims) string {
	t.Helper()
	time.Sleep(5 * time.Second) // wait, because the cluster accepts at most one ID token per second from a user
	v.Header.Del("Sec-Fetch-Site")
	w := v.Expect("GET /login/sso?next="+url.QueryEscape(next), 303)
	query, ok := strings.CutPrefix(w.Header().Get("Location"), p.Issuer+"/authorize?")
	request, _ := url.ParseQuery(query)
	cookie := w.Header().Get("Set-Cookie")
	if !ok || request.Get("redirect_uri") != "http://localhost/login/callback" || request.Get("code_challenge_method") != "S256" ||
		!strings.HasSuffix(cookie, "HttpOnly; SameSite=Lax") {
		t.Fatalf("authorization request: %v", w.Header())
	}
	v.Header.Set("Cookie", cookie)
	v.Header.Set("Sec-Fetch-Site", "cross-site")
	return "GET " + strings.TrimPrefix(p.Authorize(request, claims), "http://localhost")
}

func TestSingleSignOn(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		v := visitor.Configured(c, func(cfg *dashboard.Config) { cfg.Dial = dialFrom(c.Leader()) })
		logins := func() int {
			u, _ := state.UsersOf(c.State()).Named("oidc:alice@example.com")
			return len(u.GetCredentials())
		}
		v.Expect("GET /login", 200, "muster token create USER", "!single sign-on")
		v.Expect("GET /login/sso", 409, "no identity provider")
		p := startProvider(ctx, c)
		defer p.Close()
		page := v.Expect("GET /services?q=a", 401, "Single sign-on with "+strings.TrimPrefix(p.Issuer, "https://"), "http://localhost/login/callback")
		if !strings.Contains(page.Body.String(), `href="/login/sso?next=%2fservices%3fq%3da"`) {
			t.Errorf("the sign-in page does not return to the requested page: %s", page.Body)
		}

		t.Log("failures name their cause and register no login")
		v.Expect(p.authorize(t, v, "", logintest.Claims{"groups": "sales"}), 403, "not in any group that has a role")
		v.Expect(p.authorize(t, v, "", logintest.Claims{"nonce": nil}), 401, "issued for another sign-in")
		v.Expect(p.authorize(t, v, "", logintest.Claims{"aud": "other"}), 401, "invalid ID token")
		v.Expect(p.authorize(t, v, "", nil)+"&error=access_denied&error_description=<b>no</b>", 401, "access_denied: &lt;b&gt;no")
		v.Expect(p.authorize(t, v, "", nil)+"&iss=https://other.example", 401, "another issuer")
		v.Expect(strings.Replace(p.authorize(t, v, "", nil), codeflow.Code, "guess", 1), 401, "invalid_grant .redirect URI http://localhost/login/callback")
		callback := p.authorize(t, v, "", nil)
		v.Expect("GET /login/sso", 403, "opened from another site")
		time.Sleep(10 * time.Minute)
		v.Expect(callback, 401, "has expired")
		callback = p.authorize(t, v, "", nil)
		p.Break(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
		v.Expect(callback, 502, "identity provider .* cannot fetch the ID token: .*503")
		v.Header.Del("Sec-Fetch-Site")
		v.Expect("GET /login/sso", 502, "cannot fetch its configuration: 503", "Sign in with a token")
		p.Repair()
		if logins() != 0 {
			t.Errorf("%d logins after failures", logins())
		}

		t.Log("only the browser that started a sign-in can finish it, once")
		callback = p.authorize(t, v, "/services?q=a", nil)
		cookie := v.Header.Get("Cookie")
		v.Header.Del("Cookie")
		v.Expect(callback, 401, "another browser")
		v.Header.Set("Cookie", cookie)
		signedIn := v.Expect(callback, 200, "You are signed in")
		v.Expect(callback, 401, "already used")
		if !strings.Contains(signedIn.Body.String(), `href="/services?q=a"`) || !strings.HasSuffix(signedIn.Header().Get("Set-Cookie"), "SameSite=Strict") {
			t.Errorf("response to the callback: %v %s", signedIn.Header(), signedIn.Body)
		}
		v.KeepSession(signedIn).Header.Del("Sec-Fetch-Site")
		v.Expect("GET /services", 200, "oidc:alice@example.com", "deployer,stack=shop")
		before := logins()
		if v.Expect("POST /logout", 200); before != 1 || logins() != 0 {
			t.Errorf("%d logins before the sign-out and %d after it", before, logins())
		}

		t.Log("the session ends with the login")
		signedIn = v.Expect(p.authorize(t, v, "//example.org", nil), 200)
		if !strings.Contains(signedIn.Body.String(), `href="/" `) {
			t.Errorf("the sign-in continues at another site: %s", signedIn.Body)
		}
		v.KeepSession(signedIn).Header.Del("Sec-Fetch-Site")
		runOnM1(ctx, c, "auth oidc set --ttl 1m")
		time.Sleep(time.Minute)
		v.Expect("GET /services", 401, "expired", "single sign-on")

		for range 20 {
			v.Expect("GET /login/sso", 303)
		}
		v.Expect("GET /login/sso", 429, "Too many")
	})
}
