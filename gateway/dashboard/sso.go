package dashboard

import (
	"context"
	"crypto/rand"
	"net/http"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/gateway/dashboard/internal/sso"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/oidc"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
)

const (
	callbackPath = "/login/callback"
	// maxSSOStarts is how many single sign-on attempts one address may start in a minute. Each causes requests to the
	// provider.
	maxSSOStarts = 20
	// revokeTimeout limits how long a sign-out waits for the cluster.
	revokeTimeout = 5 * time.Second
)

func (a *authenticator) redirectURI(r *http.Request) string {
	return a.scheme + "://" + r.Host + callbackPath
}

// startSSO redirects the browser to the identity provider.
func (a *authenticator) startSSO(w http.ResponseWriter, r *http.Request) {
	if confirmCrossSite(w, r) {
		return
	}
	next, source := localPath(r.URL.Query().Get("next")), call.Host(r.RemoteAddr)
	if !a.ssoStarts.Allow(source, time.Now()) {
		a.writeSignIn(w, r, http.StatusTooManyRequests, ui.Notice{Text: "Too many sign-in attempts from this address. Try again in a minute.", Failed: true, Next: next})
		return
	}
	a.ssoStarts.Count(source, time.Now())
	// All tabs of a browser share the cookie, so a second attempt must not replace it.
	browser := cookieValue(r, ssoCookieName(r))
	if fresh := rand.Text(); len(browser) != len(fresh) {
		browser = fresh
	}
	target, err := a.authorizationURL(r.Context(), sso.Attempt{Browser: browser, RedirectURI: a.redirectURI(r), Next: next, Replaces: sessionID(r)})
	if err != nil {
		a.rejectSignIn(w, r, next, err)
		return
	}
	// Use SameSite=Lax. The provider's redirect is a cross-site request, which would not include a strict cookie.
	setCookie(w, r, ssoCookieName(r), browser, http.SameSiteLaxMode, int(sso.Lifetime.Seconds()))
	http.Redirect(w, r, target, http.StatusSeeOther)
}

func (a *authenticator) authorizationURL(ctx context.Context, attempt sso.Attempt) (string, error) {
	cluster, err := staleCluster(ctx, a.cfg.Connect)
	if err != nil {
		return "", err
	}
	if cluster.GetSpec().GetOidc() == nil {
		return "", oidc.ErrNoProvider
	}
	return a.flows.Start(ctx, cluster.GetSpec().GetOidc(), a.cfg.Dial, attempt)
}

// finishSSO handles the provider's redirect. It responds with a page, because another redirect would still count as
// cross-site and arrive without the session cookie.
func (a *authenticator) finishSSO(w http.ResponseWriter, r *http.Request) {
	flow := a.flows.Take(r.URL.Query().Get("state"), cookieValue(r, ssoCookieName(r)))
	if flow == nil {
		a.rejectSignIn(w, r, "", errdefs.ErrUnauthenticated.WithMessage("this sign-in has expired, was already used, or was started in another browser: sign in again"))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), actionTimeout)
	defer cancel()
	idToken, err := flow.IDToken(ctx, r.URL.Query())
	if err == nil {
		err = a.addLogin(ctx, &oidcpb.LoginRequest{IdToken: []byte(idToken), CredentialId: flow.CredentialID})
	}
	var sess *session.Session
	if err == nil {
		sess, err = a.startUser(ctx, flow.CredentialID, r.RemoteAddr)
	}
	if err != nil {
		a.rejectSignIn(w, r, flow.Next, err)
		return
	}
	sess.OwnsCredential = true
	a.sessions.End(flow.Replaces)
	a.completeSignIn(w, r, sess, flow.Next)
}

// addLogin exchanges an ID token for a credential. Only clients without a credential may call Login, so the call goes
// to a manager's control port, as the CLI's call does.
func (a *authenticator) addLogin(ctx context.Context, request *oidcpb.LoginRequest) error {
	cluster, err := staleCluster(ctx, a.cfg.Connect)
	if err != nil {
		return err
	}
	socket, err := a.cfg.Connect()
	if err != nil {
		return err
	}
	status, err := nodepb.NewLocalServiceClient(socket).GetStatus(ctx, &nodepb.GetStatusRequest{})
	if err != nil {
		return err
	}
	anonymous := contexts.Context{CA: string(cluster.GetRootCa()) + string(cluster.GetRootRotation().GetRootCa()), Cluster: cluster.GetId()}
	for _, addr := range status.GetManagers() {
		anonymous.Hosts = append(anonymous.Hosts, endpoint.Endpoint{Scheme: endpoint.TCP, Addr: addr})
	}
	if len(anonymous.Hosts) == 0 {
		return errdefs.ErrUnavailable.WithMessage("this node has no manager addresses yet: try again")
	}
	conn, err := client.DialContext(ctx, client.Config{Dial: a.cfg.Dial}, anonymous)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = oidcpb.NewLoginServiceClient(conn).Login(ctx, request)
	return err
}

// revoke revokes the credential that single sign-on registered for a session. A failure is only logged. The leftover
// credential is harmless, because no one has its key.
func (a *authenticator) revoke(ctx context.Context, req *ui.Request, sess *session.Session) {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	if _, err := accesspb.NewUserServiceClient(req.Conn).RevokeCredential(ctx, &accesspb.RevokeCredentialRequest{Id: sess.CredentialID}); err != nil {
		a.cfg.Log.WarnContext(ctx, "dashboard login not revoked", "user", sess.User, "err", err)
	}
}
