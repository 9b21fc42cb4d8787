package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// maxRequest is the size limit in bytes for a request's header, and separately for its body.
	maxRequest = 64 << 10

	notSignedIn = "You are not signed in."
)

// The Content-Security-Policy source expressions for the assets that pages embed. They are computed on first use,
// because most commands serve no page.
var (
	styleSource  = sync.OnceValue(func() string { return ui.HashSource("static/style.css") })
	scriptSource = sync.OnceValue(func() string { return ui.HashSource("static/theme.js") })
)

// setContentPolicy permits the dashboard's assets, and the inline styles that match a source expression.
func setContentPolicy(h http.Header, inlineStyles string) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self' "+scriptSource()+"; connect-src 'self'; img-src 'self'; "+
		"base-uri 'none'; form-action 'self'; frame-ancestors 'none'; style-src 'self' "+inlineStyles)
}

// ServeHTTP applies the checks that every request must pass, whether or not it has a session.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = withClientAddress(r)
	h := w.Header()
	setContentPolicy(h, styleSource())
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	rt, _ := s.route(r.Method, r.URL.Path)
	r.Body = http.MaxBytesReader(w, r.Body, max(maxRequest, rt.MaxBody))
	switch {
	case !isProxied(r) && !s.isOwnHost(r.Host):
		http.Error(w, "unknown host: use an IP address, localhost, or a name in the dashboard's certificate", http.StatusMisdirectedRequest)
	case isWrite(r) && r.Header.Get("Origin") != s.scheme()+"://"+r.Host:
		s.auth.audit(r, nil, "a cross-origin write request")
		http.Error(w, "this request does not come from a page of the dashboard", http.StatusForbidden)
	default:
		s.mux.ServeHTTP(w, r)
	}
}

// isOwnHost rejects host names that a third party could point here (DNS rebinding). Any port is
// allowed, because it can differ behind "ssh -L".
func (s *Server) isOwnHost(hostPort string) bool {
	host := (&url.URL{Host: hostPort}).Hostname()
	return host == "localhost" || net.ParseIP(host) != nil || s.cert != nil && s.cert.leaf().VerifyHostname(host) == nil
}

// isWrite reports whether a request can change state. A WebSocket upgrade counts as a write.
func isWrite(r *http.Request) bool {
	return r.Method != http.MethodGet && r.Method != http.MethodHead || len(r.Header.Values("Upgrade")) > 0
}

// guard serves a route to sessions that have the required role, until the session ends.
func (s *Server) guard(rt ui.Route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if confirmCrossSite(w, r) {
			return
		}
		signedIn := s.sessions.Use(r.Context(), sessionID(r), func(ctx context.Context, sess *session.Session) {
			if sess.User != "" {
				ctx = call.AsPerson(ctx, sess.CredentialID, r.RemoteAddr)
			} else {
				ctx = call.AsUser(ctx, linkUser(sess), r.RemoteAddr)
			}
			// Browser scripts cannot set custom headers on a WebSocket, so they send the CSRF token as the
			// subprotocol.
			verified := sess.HasCSRF(cmp.Or(r.Header.Get("X-Csrf-Token"), r.Header.Get("Sec-WebSocket-Protocol")))
			switch {
			case isWrite(r) && !verified:
				s.auth.audit(r, sess, rt.Pattern+" without the CSRF token")
				writeRejection(w, r, http.StatusForbidden, "The CSRF token is missing or wrong. Sign in again, with JavaScript enabled.")
			case sess.Role < rt.Link:
				s.auth.audit(r, sess, fmt.Sprintf("%s requires the role %s", rt.Pattern, rt.Link))
				writeRejection(w, r, http.StatusForbidden, fmt.Sprintf("This action requires a link with --role %s; you are signed in as %s.", rt.Link, sess.Role))
			default:
				s.admit(ctx, w, r, rt, sess, verified)
			}
		})
		if signedIn {
			return
		}
		if isWrite(r) {
			s.auth.audit(r, nil, rt.Pattern+" without a session")
		}
		s.auth.requireSignIn(w, r, notSignedIn)
	}
}

// confirmCrossSite reports whether a request comes from another origin, even on the same site, and if so responds with
// a link to the same URL. Such a request is either a click on a shared link or a forgery. Only a real user will then
// click the link in the response.
func confirmCrossSite(w http.ResponseWriter, r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "cross-site" && site != "same-site" {
		return false
	}
	writeNotice(w, http.StatusForbidden, ui.Notice{Text: "This link was opened from another site.", Continue: r.URL.RequestURI()})
	return true
}

// linkUser returns the user name to record for the API calls of a session that was started with a one-time link.
func linkUser(sess *session.Session) string { return "dashboard:" + sess.Role.String() }

// admit serves a request that has passed every check, unless too many requests are in progress. Only ctx carries
// the session's credential, so that the sign-in page still works when that credential is no longer valid.
func (s *Server) admit(ctx context.Context, w http.ResponseWriter, r *http.Request, rt ui.Route, sess *session.Session, verified bool) {
	// Requests are counted per role for link sessions, and per session for signed-in users, so that no one can lock out
	// an admin by using up a shared limit.
	open := &s.requests[sess.Role]
	if sess.User != "" {
		open = &sess.Requests
	}
	defer open.Add(-1)
	if open.Add(1) > maxRequests {
		writeRejection(w, r, http.StatusTooManyRequests, fmt.Sprintf("%d pages and shells are already open. Close some.", maxRequests))
		return
	}
	if err := parseInput(r); err != nil {
		writeRejection(w, r, http.StatusBadRequest, ui.Message(err))
		return
	}
	conn, err := s.cfg.Connect()
	if err != nil {
		writeRejection(w, r, http.StatusBadGateway, ui.Message(err))
		return
	}
	req := s.newRequest(r, rt, sess, conn)
	// A session from a viewer link must never see the values of variables.
	req.Verified = verified && sess.Role > session.Viewer
	err = req.Authorize(ctx)
	if errdefs.IsUnauthorized(err) {
		s.auth.requireSignIn(w, r, ui.Message(err))
		return
	}
	if !isWrite(r) && r.Header.Get("Accept") != eventStreamType {
		req.Cluster = s.clusterName(ctx, req.User)
	}
	if err != nil {
		s.auth.audit(r, sess, rt.Pattern+": "+ui.Message(err))
		writeDenied(w, r, req, err)
		return
	}
	rt.Serve(w, r.WithContext(ctx), req)
}

// parseInput parses the query and the form. It rejects invalid UTF-8, which the API's messages cannot contain.
func parseInput(r *http.Request) error {
	if err := r.ParseForm(); err != nil {
		return err
	}
	if !utf8.ValidString(r.URL.Path) {
		return errors.New("the path must be text in UTF-8")
	}
	for name, values := range r.Form {
		if slices.ContainsFunc(values, func(value string) bool { return !utf8.ValidString(value) }) {
			return fmt.Errorf("the field %.64q must be text in UTF-8", name)
		}
	}
	return nil
}

func (s *Server) newRequest(r *http.Request, rt ui.Route, sess *session.Session, conn grpc.ClientConnInterface) *ui.Request {
	req := &ui.Request{
		Conn: conn, Log: s.cfg.Log, URL: r.URL, Name: r.PathValue("name"), Form: r.PostForm, Link: sess.Role,
		Diagnoses: &s.diagnoses, FindingCache: &s.findings,
	}
	req.Allows = func(method, path string) bool { return s.allows(sess.Role, req.User, method, path) }
	req.Permission = func(method, path string) access.Permission {
		other, _ := s.route(method, path)
		return other.Permission
	}
	req.Authorize = func(ctx context.Context) error {
		if err := s.auth.identify(ctx, req, sess); err != nil {
			return err
		}
		return access.Check(req.User, rt.Permission)
	}
	return req
}

// allows reports whether a user may send a request for at least one object. link is the role of the session.
func (s *Server) allows(link session.Role, user *clusterpb.User, method, path string) bool {
	rt, ok := s.route(method, path)
	return ok && rt.Pattern != unknownPage && link >= rt.Link && access.Check(user, rt.Permission) == nil
}

// withInlineStyles relaxes the content policy for the terminal, which writes its colors into style
// elements and attributes.
func withInlineStyles(serve ui.Handler) ui.Handler {
	return func(w http.ResponseWriter, r *http.Request, req *ui.Request) {
		setContentPolicy(w.Header(), "'unsafe-inline'")
		serve(w, r, req)
	}
}
