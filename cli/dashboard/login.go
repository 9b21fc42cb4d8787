package dashboard

import (
	"net/http"
	"net/url"

	"github.com/muster/muster/cli/dashboard/session"
	"github.com/muster/muster/cli/dashboard/view"
)

// loginForm answers a one-time link. Only submitting the form uses the token up, so
// that neither a preview of the link nor a foreign page can.
func loginForm(w http.ResponseWriter, r *http.Request) {
	writeNotice(w, http.StatusOK, view.Notice{Text: `A link from "muster dashboard" signs you in once.`, Token: r.URL.Query().Get("token")})
}

// login starts a session. Its answer is the only one that holds the CSRF token.
func (s *Server) login(w http.ResponseWriter, r *http.Request) {
	who := s.sessions.Redeem(r.PostFormValue("token"))
	if who == nil {
		writeNotice(w, http.StatusUnauthorized, view.Notice{Text: `This link has been used or has expired. Run "muster dashboard" for a new one.`})
		return
	}
	s.sessions.End(sessionID(r))
	setCookie(w, r, who.ID, int(session.Lifetime.Seconds()))
	s.cfg.Log.InfoContext(r.Context(), "dashboard session started", "role", who.Role.String(), "from", r.RemoteAddr)
	writeNotice(w, http.StatusOK, view.Notice{Text: "You are signed in.", CSRF: who.CSRF, Continue: "/"})
}

func (s *Server) logout(w http.ResponseWriter, r *http.Request, _ *view.Request) {
	s.sessions.End(sessionID(r))
	setCookie(w, r, "", -1)
	w.Header().Set("Location", "/login")
}

// cookieName includes the port: dashboards on two ports of one host share cookies.
func cookieName(r *http.Request) string {
	name := "muster-" + (&url.URL{Host: r.Host}).Port()
	if r.TLS != nil {
		return "__Host-" + name
	}
	return name
}

func setCookie(w http.ResponseWriter, r *http.Request, value string, maxAge int) {
	http.SetCookie(w, &http.Cookie{ //nolint:gosec // without TLS it is served on loopback only
		Name: cookieName(r), Value: value, Path: "/", MaxAge: maxAge,
		HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteStrictMode,
	})
}

func sessionID(r *http.Request) string {
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		return cookie.Value
	}
	return ""
}
