package dashboard

import (
	"net/http"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/sso"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/proto/audit"
	"github.com/muster/muster/proto/call"
)

// authenticator starts and ends sessions, and identifies their users.
type authenticator struct {
	cfg Config
	// scheme is the scheme of the dashboard's URLs.
	scheme    string
	sessions  *session.Store
	flows     sso.Flows
	ssoStarts *quota.Failures // counts every single sign-on attempt, not only the failures
}

func newAuthenticator(cfg Config, scheme string, sessions *session.Store) *authenticator {
	return &authenticator{cfg: cfg, scheme: scheme, sessions: sessions, ssoStarts: quota.NewFailures(maxSSOStarts, time.Minute)}
}

// audit records a rejected request. The session is nil if the request has none.
func (a *authenticator) audit(r *http.Request, sess *session.Session, reason string) {
	p := call.Principal{Kind: call.Anonymous, Addr: r.RemoteAddr}
	switch {
	case sess == nil:
	case sess.User == "":
		p.Kind, p.User = call.Local, linkUser(sess)
	default:
		p.Kind, p.User, p.CredentialID = call.Person, sess.User, sess.CredentialID
	}
	a.cfg.Refused.Refuse(r.Context(), p, audit.Dashboard, reason)
}
