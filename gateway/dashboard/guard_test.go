package dashboard

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard/assets"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
)

const (
	origin = "http://127.0.0.1:2378"
	// statusAdmitted is the status of a request that passes the guard. Such a request fails later, because the test has
	// no cluster.
	statusAdmitted = http.StatusBadGateway
)

func newServer(t *testing.T, addr string, cfg Config) *Server {
	t.Helper()
	cfg.Addr, cfg.Log = netip.MustParseAddrPort(addr), slog.New(slog.DiscardHandler)
	cfg.Connect = func() (grpc.ClientConnInterface, error) { return nil, errors.New("no cluster") }
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// send sends a request with the headers that a signed-in page would send. headers overrides them.
func send(s *Server, role session.Role, request string, headers ...string) *httptest.ResponseRecorder {
	sess := s.sessions.Redeem(s.sessions.Issue(role))
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, origin+path, nil)
	for _, header := range append([]string{"Origin: " + origin, "Cookie: muster-2378=" + sess.ID, "X-Csrf-Token: " + sess.CSRF}, headers...) {
		key, value, _ := strings.Cut(header, ": ")
		r.Header.Set(key, value)
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

// lowestLinkRole returns the lowest role of a sign-in link that a route may accept. A session that was started with a
// link may make its API calls as root, so these rules are the only limit on such a session.
func lowestLinkRole(rt ui.Route) session.Role {
	var (
		// These pages show only values that a viewer must not see.
		values = regexp.MustCompile(`^GET .*/(update|edit)$`)
		// These requests control existing objects or compute a plan. None runs code of the user's choice.
		controls = regexp.MustCompile(`^POST .*/(scale|pause|resume|promote|restart|rollback|run|availability|plan)$`)
	)
	switch role, isGet := rt.Permission.Role(), strings.HasPrefix(rt.Pattern, "GET "); {
	case rt.Pattern == "POST /logout", isGet && role <= access.Viewer && !values.MatchString(rt.Pattern):
		return session.Viewer
	case role <= access.Operator && rt.Permission != access.ExecService && (isGet || controls.MatchString(rt.Pattern)):
		return session.Operator
	}
	return session.Admin
}

func TestEveryRouteEnforcesItsRole(t *testing.T) {
	s := newServer(t, "127.0.0.1:2378", Config{})
	wildcard := regexp.MustCompile(`\{\w+(\.\.\.)?\}`)
	for _, rt := range s.routes() {
		if _, err := access.ParsePermission(rt.Permission.Verb(), rt.Permission.Kinds()[0]); err != nil {
			t.Errorf("%s: %v", rt.Pattern, err)
		}
		if lowest := lowestLinkRole(rt); rt.Link < lowest {
			t.Errorf("%s accepts the link role %s, but needs at least %s", rt.Pattern, rt.Link, lowest)
		}
		request := wildcard.ReplaceAllString(strings.TrimSuffix(rt.Pattern, "{$}"), "web")
		method, path, _ := strings.Cut(request, " ")
		for role := session.Viewer; role <= session.Admin; role++ {
			may := role >= rt.Link
			if code := send(s, role, request).Code; (code == statusAdmitted) != may || s.allows(role, root, method, path) != may {
				t.Errorf("%s as %s: status %d; want allowed = %t", request, role, code, may)
			}
		}
		if code := send(s, session.Admin, request, "Cookie: muster-2378=guess").Code; code != http.StatusUnauthorized {
			t.Errorf("%s without a session: status %d", request, code)
		}
	}
}

func TestLinkRolesKeepTheirRights(t *testing.T) {
	s := newServer(t, "127.0.0.1:2378", Config{})
	for lowest, requests := range map[session.Role]string{
		session.Viewer: `GET /|GET /events|GET /networks|GET /networks/n|GET /nodes|GET /nodes/n|GET /nodes/n/stats|GET /nodes/n/events|
			GET /nodes/n/why|GET /services|GET /services/s|GET /services/s/tasks|GET /services/s/logs|GET /services/s/stats|
			GET /services/s/events|GET /services/s/why|GET /services/s/spec|GET /tasks/t|GET /tasks/t/logs|GET /tasks/t/stats|
			GET /tasks/t/events|GET /tasks/t/why|POST /logout`,
		session.Operator: `GET /services/s/update|POST /services/s/scale|POST /services/s/pause|POST /services/s/resume|
			POST /services/s/promote|POST /services/s/restart|POST /services/s/rollback|POST /services/s/run|POST /nodes/n/availability`,
		session.Admin: `POST /services/s/update|POST /services/s/remove|GET /tasks/t/shell|GET /tasks/t/exec`,
	} {
		for request := range strings.SplitSeq(requests, "|") {
			method, path, _ := strings.Cut(strings.TrimSpace(request), " ")
			if rt, _ := s.route(method, path); rt.Link != lowest || rt.Pattern == "GET /" {
				t.Errorf("%s %s: route %q needs the link role %s, want %s", method, path, rt.Pattern, rt.Link, lowest)
			}
		}
	}
}

func TestSignInReturnsOnlyToLocalPaths(t *testing.T) {
	for target, local := range map[string]bool{
		"/": true, "/services/web/logs?q=a+b&tail=5": true, "/services?q=https://example.org": true,
		"": false, "services": false, "//example.org": false, `/\example.org`: false, "/\t/example.org": false, "/%zz": false,
		"https://example.org/": false, "javascript:alert(1)": false, "/login/sso": false, "/" + strings.Repeat("a", maxNext): false,
	} {
		if got := localPath(target); local && got != target || !local && got != "" {
			t.Errorf("localPath(%.40q) = %.40q", target, got)
		}
	}
}

func TestForgedRequests(t *testing.T) {
	s := newServer(t, "127.0.0.1:2378", Config{})
	const post, socket, upgrade = "POST /services/web/remove", "GET /tasks/t/exec", "Upgrade: websocket"
	for name, tt := range map[string]struct {
		request string
		headers []string
		want    int
	}{
		"cookie without CSRF token":        {post, []string{"X-Csrf-Token: "}, 403},
		"wrong CSRF token":                 {post, []string{"X-Csrf-Token: guess"}, 403},
		"no origin":                        {post, []string{"Origin: "}, 403},
		"origin with another port":         {post, []string{"Origin: http://127.0.0.1:8080"}, 403},
		"cross-origin login":               {"POST /login", []string{"Origin: http://example.org"}, 403},
		"same-origin WebSocket":            {socket, []string{upgrade}, statusAdmitted},
		"cross-origin WebSocket":           {socket, []string{upgrade, "Origin: http://example.org"}, 403},
		"WebSocket without CSRF token":     {socket, []string{upgrade, "X-Csrf-Token: "}, 403},
		"page requested by another site":   {"GET /services/web/why", []string{"Sec-Fetch-Site: same-site"}, 403},
		"DNS rebinding":                    {"GET /", []string{"Host: example.org:2378"}, 421},
		"localhost":                        {"GET /", []string{"Host: localhost:2378"}, statusAdmitted},
		"asset without a session":          {"GET /assets/" + assets.Version() + "/static/style.css", []string{"Cookie: "}, 200},
		"path traversal out of the assets": {"GET /assets/" + assets.Version() + "/static%2f..%2fassets.go", nil, 404},
	} {
		w := send(s, session.Admin, tt.request, tt.headers...)
		policy := w.Header().Get("Content-Security-Policy")
		if w.Code != tt.want || !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: status %d, want %d; policy %q", name, w.Code, tt.want, policy)
		}
	}
}

func TestPolicyPermitsEmbeddedAssets(t *testing.T) {
	w := send(newServer(t, "127.0.0.1:2378", Config{}), session.Admin, "GET /login")
	policy := w.Header().Get("Content-Security-Policy")
	for _, element := range []string{"style", "script"} {
		content := regexp.MustCompile(`(?s)<` + element + `>(.+?)</`).FindSubmatch(w.Body.Bytes())
		if content == nil {
			t.Fatalf("the page has no inline %s", element)
		}
		sum := sha256.Sum256(content[1])
		if want := element + "-src 'self' 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"; !strings.Contains(policy, want) {
			t.Errorf("policy %q does not contain %q", policy, want)
		}
	}
}

func TestViewersCannotLockAdminsOut(t *testing.T) {
	s := newServer(t, "127.0.0.1:2378", Config{})
	s.requests[session.Viewer].Store(maxRequests)
	if viewer, admin := send(s, session.Viewer, "GET /").Code, send(s, session.Admin, "GET /").Code; viewer != http.StatusTooManyRequests || admin != statusAdmitted {
		t.Errorf("a viewer gets %d, an admin %d", viewer, admin)
	}
}

func TestLinkSignsInOnce(t *testing.T) {
	s := newServer(t, "0.0.0.0:2378", Config{StateDir: t.TempDir(), Hostname: "m1"})
	link := s.Link(session.Viewer, "192.0.2.1").GetUrl()
	s.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, link, nil)) // a link preview must not consume the token
	login, form, _ := strings.Cut(link, "?")
	for _, want := range []string{`^200 __Host-muster-2378=\w{26}; .*HttpOnly; Secure; SameSite=Strict$`, `^401 $`} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, login, strings.NewReader(form))
		r.Header = http.Header{"Origin": {"https://192.0.2.1:2378"}, "Content-Type": {"application/x-www-form-urlencoded"}}
		s.ServeHTTP(w, r)
		if got := fmt.Sprint(w.Code, " ", w.Header().Get("Set-Cookie")); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestRejectedRequestsAreAudited(t *testing.T) {
	var got []string
	s := newServer(t, "127.0.0.1:2378", Config{Refused: func(_ context.Context, principal call.Principal, _, reason string) {
		got = append(got, principal.User+" "+call.Host(principal.Addr)+" "+reason)
	}})
	send(s, session.Viewer, "POST /services/web/remove")
	send(s, session.Admin, "POST /services/web/remove", "Cookie: muster-2378=guess")
	send(s, session.Admin, "POST /login")
	if want := []string{
		"dashboard:viewer 192.0.2.1 POST /services/{name}/remove requires the role admin",
		" 192.0.2.1 POST /services/{name}/remove without a session",
		" 192.0.2.1 the link or the token is not valid",
	}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
