package dashboard

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/userkey"
)

// maxNext limits the path that is opened after sign-in, in bytes.
const maxNext = 4 << 10

// loginForm serves the sign-in page, or the form that a one-time link opens. Only submitting the form consumes the
// token, so neither a link preview nor another site can consume it.
func (a *authenticator) loginForm(w http.ResponseWriter, r *http.Request) {
	if token := r.URL.Query().Get("token"); token != "" {
		writeNotice(w, http.StatusOK, ui.Notice{Text: `A link from "muster dashboard" signs you in once.`, Token: token})
		return
	}
	a.writeSignIn(w, r, http.StatusOK, ui.Notice{Text: notSignedIn, Next: localPath(r.URL.Query().Get("next"))})
}

// requireSignIn rejects a request that has no valid session.
func (a *authenticator) requireSignIn(w http.ResponseWriter, r *http.Request, reason string) {
	if isWrite(r) {
		writeRejection(w, r, http.StatusUnauthorized, reason)
		return
	}
	a.writeSignIn(w, r, http.StatusUnauthorized, ui.Notice{Text: reason, Failed: reason != notSignedIn, Next: localPath(r.URL.RequestURI())})
}

// writeSignIn sends a notice with all available sign-in methods.
func (a *authenticator) writeSignIn(w http.ResponseWriter, r *http.Request, status int, n ui.Notice) {
	n.AskLink, n.AskToken = true, a.cfg.Users
	if a.cfg.Users {
		// On error, the page omits single sign-on and still offers the other methods.
		cluster, _ := staleCluster(r.Context(), a.cfg.Connect)
		if issuer, err := url.Parse(cluster.GetSpec().GetOidc().GetIssuer()); err == nil {
			n.Provider, n.RedirectURI = issuer.Host, a.redirectURI(r)
		}
	}
	writeNotice(w, status, n)
}

// login starts a session with a one-time link or a user's token.
func (a *authenticator) login(w http.ResponseWriter, r *http.Request) {
	next := localPath(r.PostFormValue("next"))
	sess, failure := a.sessions.Redeem(r.PostFormValue("token")), "This link has been used or has expired."
	if secret := r.PostFormValue("user-token"); sess == nil && secret != "" && a.cfg.Users {
		token, err := userkey.ParseToken(strings.TrimSpace(secret))
		if err == nil {
			sess, err = a.startUser(r.Context(), token.ID(), r.RemoteAddr)
		}
		if err != nil {
			failure = ui.Message(err)
		}
	}
	if sess == nil {
		a.audit(r, nil, "the link or the token is not valid")
		a.writeSignIn(w, r, http.StatusUnauthorized, ui.Notice{Text: failure, Failed: true, Next: next})
		return
	}
	a.completeSignIn(w, r, sess, next)
}

// startUser starts a session for the owner of a credential.
func (a *authenticator) startUser(ctx context.Context, credentialID, addr string) (*session.Session, error) {
	conn, err := a.cfg.Connect()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, ui.LeaderTimeout)
	defer cancel()
	r, err := accesspb.NewUserServiceClient(conn).WhoAmI(call.AsPerson(ctx, credentialID, addr), &accesspb.WhoAmIRequest{})
	if err != nil {
		return nil, err
	}
	if r.GetCredential().GetId() != credentialID {
		return nil, errors.New("this dashboard cannot act as a user")
	}
	sess := a.sessions.StartUser(r.GetUser().GetName(), credentialID, session.Admin) // no link role limits a user
	sess.Account.Store(r.GetUser())
	return sess, nil
}

// completeSignIn hands a new session to the browser. Its response is the only one that contains the CSRF token.
func (a *authenticator) completeSignIn(w http.ResponseWriter, r *http.Request, sess *session.Session, next string) {
	a.sessions.End(sessionID(r))
	setCookie(w, r, cookieName(r), sess.ID, http.SameSiteStrictMode, int(session.Lifetime.Seconds()))
	a.cfg.Log.InfoContext(r.Context(), "dashboard session started", "role", sess.Name(), "user", sess.User, "from", r.RemoteAddr)
	writeNotice(w, http.StatusOK, ui.Notice{Text: "You are signed in.", CSRF: sess.CSRF, Continue: cmp.Or(next, "/")})
}

// rejectSignIn shows why single sign-on failed.
func (a *authenticator) rejectSignIn(w http.ResponseWriter, r *http.Request, next string, err error) {
	a.audit(r, nil, "single sign-on: "+ui.Message(err))
	status := statusOf(err)
	if errdefs.IsUnauthorized(err) {
		status = http.StatusUnauthorized
	}
	a.writeSignIn(w, r, status, ui.Notice{Text: ui.Message(err), Failed: true, Next: next})
}

func (a *authenticator) logout(w http.ResponseWriter, r *http.Request, req *ui.Request) {
	a.sessions.Use(r.Context(), sessionID(r), func(ctx context.Context, sess *session.Session) {
		if sess.OwnsCredential {
			a.revoke(ctx, req, sess)
		}
	})
	a.sessions.End(sessionID(r))
	setCookie(w, r, cookieName(r), "", http.SameSiteStrictMode, -1)
	w.Header().Set("Location", "/login")
}

// localPath returns target if it is the path and query of a page on this server other than the sign-in pages, and ""
// otherwise. Browsers read a backslash as a slash, so a leading "/\" is rejected like "//". Browsers also skip tabs and
// newlines, but url.Parse already rejects these characters.
func localPath(target string) string {
	u, err := url.Parse(target)
	if err != nil || len(target) > maxNext || !strings.HasPrefix(target, "/") || strings.HasPrefix(target, "//") ||
		strings.HasPrefix(target, `/\`) || strings.HasPrefix(u.Path, "/login") {
		return ""
	}
	return target
}
