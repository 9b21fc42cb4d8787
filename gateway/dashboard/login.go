package dashboard

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/userkey"
)

// loginForm serves the form that a one-time link opens. Only submitting the form consumes the token, so neither a link
// preview nor another site can consume it.
func (s *Server) loginForm(w http.ResponseWriter, r *http.Request) {
	writeNotice(w, http.StatusOK, ui.Notice{Text: `A link from "muster dashboard" signs you in once.`, Token: r.URL.Query().Get("token"), AskToken: s.cfg.Users})
}

// login starts a session. Its response is the only one that contains the CSRF token.
func (s *Server) login(w http.ResponseWriter, r *http.Request) {
	who, refusal := s.sessions.Redeem(r.PostFormValue("token")), `This link has been used or has expired. Run "muster dashboard" for a new one.`
	if secret := r.PostFormValue("user-token"); who == nil && secret != "" && s.cfg.Users {
		var err error
		if who, err = s.signIn(r.Context(), strings.TrimSpace(secret), r.RemoteAddr); err != nil {
			refusal = ui.Message(err)
		}
	}
	if who == nil {
		s.audit(r, nil, "the link or the token is not valid")
		writeNotice(w, http.StatusUnauthorized, ui.Notice{Text: refusal, AskToken: s.cfg.Users})
		return
	}
	s.sessions.End(sessionID(r))
	setCookie(w, r, who.ID, int(session.Lifetime.Seconds()))
	s.cfg.Log.InfoContext(r.Context(), "dashboard session started", "role", who.Name(), "user", who.User, "from", r.RemoteAddr)
	writeNotice(w, http.StatusOK, ui.Notice{Text: "You are signed in.", CSRF: who.CSRF, Continue: "/"})
}

// signIn starts a session for a token's user.
func (s *Server) signIn(ctx context.Context, secret, addr string) (*session.Session, error) {
	token, err := userkey.ParseToken(secret)
	if err != nil {
		return nil, err
	}
	conn, err := s.cfg.Connect()
	if err != nil {
		return nil, err
	}
	r, err := accesspb.NewUserServiceClient(conn).WhoAmI(call.AsPerson(ctx, token.ID(), addr), &accesspb.WhoAmIRequest{})
	if err != nil {
		return nil, err
	}
	if r.GetCredential().GetId() != token.ID() {
		return nil, errors.New("this dashboard cannot act as a user")
	}
	who := s.sessions.StartUser(r.GetUser().GetName(), token.ID(), session.Admin) // no link role limits a user
	who.Account.Store(r.GetUser())
	return who, nil
}

func (s *Server) logout(w http.ResponseWriter, r *http.Request, _ *ui.Request) {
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
