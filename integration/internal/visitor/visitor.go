// Package visitor uses the dashboard of an in-process cluster in tests.
package visitor

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/userkey"
)

// Visitor uses a dashboard like a browser without JavaScript, and sends POST requests like the
// dashboard's script.
type Visitor struct {
	t      *testing.T
	server *dashboard.Server
	Header http.Header
}

// WithLink returns a visitor that has signed in with a one-time link.
func WithLink(c *cluster.Cluster, role session.Role) *Visitor { return New(c).OpenLink(role) }

// OpenLink signs in with a one-time link.
func (v *Visitor) OpenLink(role session.Role) *Visitor {
	_, form, _ := strings.Cut(v.server.Link(role, "").GetUrl(), "?")
	return v.SignIn(form)
}

// AsUser creates a user with grants such as "deployer,stack=shop", and signs in with a new token of that user.
func AsUser(c *cluster.Cluster, name string, grants ...string) *Visitor {
	c.T().Helper()
	return New(c).SignIn("user-token=" + NewUser(c, name, grants...).Secret())
}

// NewUser creates a user and returns a token that is valid for a day.
func NewUser(c *cluster.Cluster, name string, grants ...string) userkey.Token {
	t := c.T()
	t.Helper()
	create := []string{"user", "create", name}
	for _, grant := range grants {
		create = append(create, "--role", grant)
	}
	if out := c.Leader().Muster(t.Context(), create...); out.Status != 0 {
		t.Fatalf("%s: %+v", create, out)
	}
	out := c.Leader().Muster(t.Context(), "token", "create", "--ttl", "24h", name)
	token, err := userkey.ParseToken(strings.TrimSpace(out.Out))
	if err != nil {
		t.Fatalf("%v: %+v", err, out)
	}
	return token
}

// New returns a visitor of a daemon's dashboard who has not signed in.
func New(c *cluster.Cluster) *Visitor { return Configured(c, func(*dashboard.Config) {}) }

// Configured is like New, but lets the caller change the dashboard's configuration.
func Configured(c *cluster.Cluster, change func(*dashboard.Config)) *Visitor {
	cfg := dashboard.Config{
		Addr: netip.MustParseAddrPort("127.0.0.1:80"), Log: slog.New(slog.DiscardHandler),
		Connect: func() (grpc.ClientConnInterface, error) { return c.Control(), nil }, Users: true,
	}
	change(&cfg)
	server, err := dashboard.New(cfg)
	if err != nil {
		c.T().Fatal(err)
	}
	return &Visitor{c.T(), server, http.Header{"Origin": {"http://localhost"}, "Content-Type": {"application/x-www-form-urlencoded"}}}
}

// SignIn posts the URL-encoded fields of the sign-in form, and keeps the session.
func (v *Visitor) SignIn(form string) *Visitor {
	return v.KeepSession(v.Expect("POST /login?"+form, 200))
}

// KeepSession stores the cookie and the CSRF token from the response to a sign-in.
func (v *Visitor) KeepSession(w *httptest.ResponseRecorder) *Visitor {
	v.t.Helper()
	csrf := regexp.MustCompile(`data-csrf="(\w+)"`).FindStringSubmatch(w.Body.String())
	if csrf == nil {
		v.t.Fatalf("the sign-in failed with status %d: %s", w.Code, markup.ReplaceAllString(w.Body.String(), " "))
	}
	v.Header.Set("Cookie", w.Header().Get("Set-Cookie"))
	v.Header.Set("X-Csrf-Token", csrf[1])
	return v
}

// request builds a request from "METHOD PATH?FORM".
func (v *Visitor) request(line string) *http.Request {
	method, path, _ := strings.Cut(line, " ")
	_, form, _ := strings.Cut(path, "?")
	r := httptest.NewRequestWithContext(v.t.Context(), method, "http://localhost"+path, strings.NewReader(form))
	r.Header = v.Header.Clone()
	return r
}

var markup = regexp.MustCompile(`(?s)(<style>.*?</style>|<script>.*?</script>|<[^>]*>|\s|\\n)+`)

// Send returns the response to "METHOD PATH?FORM".
func (v *Visitor) Send(line string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	v.server.ServeHTTP(w, v.request(line))
	return w
}

// Expect checks the response status and that the response text matches the patterns. A pattern that
// starts with "!" must not match.
func (v *Visitor) Expect(line string, status int, patterns ...string) *httptest.ResponseRecorder {
	v.t.Helper()
	w := v.Send(line)
	shown := markup.ReplaceAllString(w.Body.String(), " ")
	if w.Code != status {
		v.t.Errorf("%s: status %d, want %d: %s", line, w.Code, status, shown)
	}
	for _, p := range patterns {
		if pattern, not := strings.CutPrefix(p, "!"); regexp.MustCompile(pattern).MatchString(shown) == not {
			v.t.Errorf("%s: want %q in: %s", line, p, shown)
		}
	}
	if csrf := v.Header.Get("X-Csrf-Token"); csrf != "" && strings.Contains(w.Body.String(), csrf) {
		v.t.Errorf("%s leaks the CSRF token in the response body", line)
	}
	return w
}

// LivePage receives the server-sent events of a page.
type LivePage struct {
	*httptest.ResponseRecorder
	t      *testing.T
	events chan string
}

// Follow opens the stream of a page's live updates.
func (v *Visitor) Follow(path string) LivePage {
	p, r := LivePage{httptest.NewRecorder(), v.t, make(chan string, 1000)}, v.request("GET "+path)
	r.Header.Set("Accept", "text/event-stream")
	go func() {
		v.server.ServeHTTP(p, r)
		p.events <- "closed"
	}()
	return p
}

// SetWriteDeadline lets [http.ResponseController] succeed. Writes to a recorder never block.
func (LivePage) SetWriteDeadline(time.Time) error { return nil }

// Flush passes the text of the written events to Await.
func (p LivePage) Flush() {
	p.events <- markup.ReplaceAllString(p.Body.String(), " ")
	p.Body.Reset()
}

// Await fails the test unless an event matches the regular expression within the limit.
func (p LivePage) Await(limit time.Duration, pattern string) {
	p.t.Helper()
	var seen []string
	for timeout := time.After(limit); ; {
		select {
		case e := <-p.events:
			if seen = append(seen, e); regexp.MustCompile(pattern).MatchString(e) {
				return
			}
		case <-timeout:
			p.t.Fatalf("no %q within %s in:\n%s", pattern, limit, strings.Join(slices.Compact(seen), "\n"))
		}
	}
}
