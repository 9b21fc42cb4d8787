package login

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
	"github.com/muster/muster/proto/userkey"
	"github.com/muster/muster/raftstore/state"
)

func (l *leader) addCIUser(name string, ca []byte) {
	l.store.Commit(state.PutUser(&clusterpb.User{Name: name, Trusts: []*clusterpb.Trust{
		{Name: "main", Issuer: l.Issuer, Ca: ca, Claims: map[string]string{"project_id": "4711", "ref": "trunk"}},
	}}))
}

// jobToken returns a token without the claim "jti".
func (l *leader) jobToken(overrides claims) string {
	all := claims{"aud": "c", "project_id": 4711, "ref": "trunk"}
	maps.Copy(all, overrides)
	return l.Token(all)
}

func (l *leader) loginCI(idToken, user, credentialID string) error {
	ctx := call.NewContext(l.t.Context(), call.Principal{Kind: call.Anonymous, Addr: "192.0.2.9:1"})
	_, err := l.server.LoginCI(ctx, &oidcpb.LoginCIRequest{IdToken: []byte(idToken), CredentialId: credentialID, User: user})
	return err
}

// expectCI logs in with a new key. An empty want means success.
func (l *leader) expectCI(idToken, user, want string) {
	l.t.Helper()
	before := l.store.Proposals
	err := l.loginCI(idToken, user, userkey.NewToken().ID())
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		l.t.Errorf("got %v, want %q", err, want)
	}
	if err != nil && l.store.Proposals != before {
		l.t.Errorf("a rejected login was written: %v", err)
	}
	if all := fmt.Sprint(err, l.log.String()); strings.Contains(all, "eyJ") || strings.Contains(all, "trunk") {
		l.t.Errorf("a token or an expected value was revealed: %s", all)
	}
}

func TestCIRejectsOtherTokens(t *testing.T) {
	run(t, func(l *leader) {
		l.addCIUser("ci", l.CA)
		l.expectCI(l.jobToken(claims{"iss": "https://192.0.2.2"}), "", `claim "iss"`)
		l.expectCI("text", "", "not a signed")
		if l.Requests() != 0 {
			l.t.Error("a token of an unknown issuer caused a request")
		}
		l.expectCI(l.jobToken(claims{"project_id": 1}), "", `claim "project_id" is "1"`)
		l.expectCI(l.jobToken(claims{"ref": "dev"}), "", `claim "ref" is "dev"`)
		l.expectCI(l.jobToken(claims{"aud": "other"}), "", "audience")
		l.expectCI(l.jobToken(claims{"exp": time.Now().Unix() - 1}), "", "expired")
		l.expectCI(l.jobToken(claims{"iat": nil}), "", `"iat"`)
		l.expectCI(l.jobToken(claims{"iat": time.Now().Add(-7 * time.Hour).Unix()}), "", `"iat"`)
		good, other := l.jobToken(nil), l.jobToken(claims{"ref": "dev"})
		l.expectCI(good[:strings.LastIndex(good, ".")]+other[strings.LastIndex(other, "."):], "", "cannot be verified")
		l.expectCI(good, "", "")
	})
}

func TestCITokenWorksOnce(t *testing.T) {
	run(t, func(l *leader) {
		l.addCIUser("a", l.CA)
		l.addCIUser("b", l.CA)
		token, key := l.jobToken(nil), userkey.NewToken().ID()
		for range 2 { // the first response is lost
			if err := l.loginCI(token, "a", key); err != nil {
				l.t.Fatal(err)
			}
		}
		l.expectCI(token, "a", "already been used")
		l.expectCI(token, "b", "already been used")
		l.expectCI(l.jobToken(nil), "a", "already been used") // the same payload with another signature
		l.store.Commit(state.DeleteUser("a"))
		l.addCIUser("a", l.CA)
		l.expectCI(token, "a", "already been used")
	})
}

func TestCIFollowsTheIssuer(t *testing.T) {
	run(t, func(l *leader) {
		l.addCIUser("ci", l.CA)
		otherCA, _, _, err := userkey.NewCertificate("other", time.Now().Add(time.Hour))
		if err != nil {
			l.t.Fatal(err)
		}
		l.addCIUser("other-ca", otherCA)
		l.expectCI(l.jobToken(nil), "other-ca", "check the trust's --ca")
		l.expectCI(l.jobToken(claims{"ref": "dev"}), "other-ca", "no trust")
		l.expectCI(l.jobToken(nil), "", "")

		withdrawn := l.jobToken(claims{"jti": "old"})
		l.RotateKey()
		time.Sleep(refetchAfter)
		l.expectCI(withdrawn, "", "cannot be verified")
		token := l.jobToken(nil)
		l.Break(http.NotFound)
		time.Sleep(refetchAfter)
		l.expectCI(token, "", "cannot use the identity provider")
		l.Break(nil)
		time.Sleep(refetchAfter)
		l.expectCI(token, "", "")
	})
}

func TestReplaysDoNotLockOutParallelJobs(t *testing.T) {
	run(t, func(l *leader) {
		l.addCIUser("ci", l.CA)
		l.expectCI(l.jobToken(nil), "", "")
		for range 4 * maxFailures {
			if err := l.loginCI(l.jobToken(nil), "", userkey.NewToken().ID()); !errdefs.IsUnauthorized(err) || call.ReasonOf(err) != trust.ReasonUsed {
				l.t.Fatalf("a replay: %v", err)
			}
		}
		if n := strings.Count(l.log.String(), "login refused"); n != maxFailures {
			l.t.Errorf("%d replays were logged", n)
		}
		time.Sleep(time.Second)
		l.expectCI(l.jobToken(nil), "", "")
	})
}

// failRequest makes the provider fail its nth request from now.
func (l *leader) failRequest(n int, fault http.HandlerFunc) {
	l.Break(func(w http.ResponseWriter, r *http.Request) {
		l.Break(nil)
		if n == 1 {
			fault(w, r)
			return
		}
		l.ServeHTTP(w, r)
		l.failRequest(n-1, fault)
	})
}

func TestLoginsSurviveAFailedRequestToTheIssuer(t *testing.T) {
	unavailable := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }
	reset := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	for _, request := range []int{1, 2} { // the configuration and the keys
		run(t, func(l *leader) {
			l.addCIUser("ci", l.CA)
			for _, fault := range []http.HandlerFunc{unavailable, reset} {
				l.failRequest(request, fault)
				l.expectCI(l.jobToken(nil), "", "")
				time.Sleep(refetchAfter)
				l.failRequest(request, fault)
				l.login(nil)
				time.Sleep(refetchAfter)
			}

			// After a time-out, the clients retry.
			l.failRequest(request, hang)
			token := l.jobToken(nil)
			for range 2 * maxFailures {
				if err := l.loginCI(token, "", userkey.NewToken().ID()); call.ReasonOf(err) != trust.ReasonIssuerDown {
					l.t.Fatalf("request %d has timed out: %v", request, err)
				}
			}
			time.Sleep(refetchAfter)
			l.expectCI(token, "", "")

			time.Sleep(refetchAfter)
			l.failRequest(request, http.NotFound)
			if err := l.loginCI(l.jobToken(nil), "", userkey.NewToken().ID()); err == nil || call.ReasonOf(err) != "" {
				l.t.Errorf("a wrong URL must not be retried: %v", err)
			}
		})
	}
}

func TestLoginEndsWithItsTrustOrLifetime(t *testing.T) {
	for want, claim := range map[string]string{"<nil>": "org-id", "the trust is disabled": "vcs-ref"} {
		run(t, func(l *leader) {
			stored := &clusterpb.Trust{Name: "main", Issuer: "https://oidc.circleci.com", Claims: map[string]string{"oidc.circleci.com/" + claim: "1"}}
			login := &clusterpb.Credential{Id: userkey.NewToken().ID(), Kind: clusterpb.Credential_KIND_TOKEN, Trust: "main"}
			u, err := access.WithCredential(&clusterpb.User{Name: "ci", Trusts: []*clusterpb.Trust{stored}}, login, time.Hour, time.Now())
			if err != nil {
				l.t.Fatal(err)
			}
			l.store.Commit(state.PutUser(u))
			if _, err := accounts.Caller(l.store.State(), login.GetId(), time.Now()); !strings.Contains(fmt.Sprint(err), want) {
				l.t.Errorf("with the claim %s: %v, want %s", claim, err, want)
			}
			if _, err := accounts.Caller(l.store.State(), login.GetId(), time.Now().Add(time.Hour)); !errdefs.IsUnauthorized(err) {
				l.t.Errorf("after an hour: %v", err)
			}
		})
	}
}
