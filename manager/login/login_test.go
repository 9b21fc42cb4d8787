package login

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/login/logintest"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/oidc"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/userkey"
	"github.com/muster/muster/raftstore/state"
)

const alice = "oidc:alice@example.com"

type claims = logintest.Claims

// leader is a server with its state and its provider. Members of the group dev are deployers.
type leader struct {
	*logintest.Provider
	t      *testing.T
	store  *apitest.Store
	server *Server
	log    bytes.Buffer
}

func run(t *testing.T, test func(*leader)) {
	t.Helper()
	runWithFormat(t, format.Newest, test)
}

func runWithFormat(t *testing.T, stateFormat uint32, test func(*leader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		port := bufconn.Listen(1 << 16)
		l := &leader{Provider: logintest.New(t, port, "192.0.2.1:443"), t: t}
		defer l.Close()
		l.store = apitest.New(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: stateFormat, Spec: &clusterpb.ClusterSpec{Oidc: &clusterpb.OIDC{
			Issuer: l.Issuer, ClientId: logintest.ClientID, Ca: l.CA,
			Groups: []*clusterpb.GroupGrant{{Group: "dev", Grant: &clusterpb.Grant{Role: access.Deployer}}},
		}}}))
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return port.DialContext(ctx) }
		l.server = NewServer(l.store, dial, slog.New(slog.NewTextHandler(&l.log, nil)))
		test(l)
	})
}

func (l *leader) loginFrom(addr, idToken string) (credentialID string, err error) {
	ctx := call.NewContext(l.t.Context(), call.Principal{Kind: call.Anonymous, Addr: addr + ":1"})
	credentialID = userkey.NewToken().ID()
	_, err = l.server.Login(ctx, &oidcpb.LoginRequest{IdToken: []byte(idToken), CredentialId: credentialID})
	return credentialID, err
}

// login logs in with a token that is newer than all previous tokens.
func (l *leader) login(c claims) (credentialID string) {
	l.t.Helper()
	time.Sleep(time.Second)
	credentialID, err := l.loginFrom("192.0.2.9", l.Token(c))
	if err != nil {
		l.t.Fatal(err)
	}
	return credentialID
}

// expectRejected checks that a token is rejected, that the reason is logged and that the state is
// unchanged.
func (l *leader) expectRejected(idToken, reason string) {
	l.t.Helper()
	l.log.Reset()
	before := l.store.State()
	_, err := l.loginFrom("192.0.2.9", idToken)
	logged := l.log.String()
	if err == nil || !strings.Contains(err.Error(), reason) || strings.Contains(err.Error(), "\n") || l.store.State() != before {
		l.t.Errorf("got %v, want a rejection with %q", err, reason)
	}
	if !strings.Contains(logged, `msg="login refused" addr=192.0.2.9:1`) || !strings.Contains(logged, reason) || strings.Contains(logged, idToken) {
		l.t.Errorf("unexpected log for a login rejected with %q: %s", reason, logged)
	}
}

func (l *leader) settings(edit func(*clusterpb.ClusterSpec)) *raftpb.Change {
	c := l.store.State().Cluster()
	next := proto.CloneOf(c.GetSpec())
	edit(next)
	return state.PutClusterSpec(c.GetVersion(), next)
}

func (l *leader) user() *clusterpb.User {
	u, _ := state.UsersOf(l.store.State()).Named(alice)
	return u
}

// has checks the roles of a credential or, for an invalid credential, the reason why it is invalid.
func (l *leader) has(credentialID, want string) {
	l.t.Helper()
	u := state.UsersOf(l.store.State()).Owner(credentialID)
	got := "[" + access.FormatGrants(u) + "]"
	if err := access.CheckCredential(u, credentialID, time.Now()); err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		l.t.Errorf("got %s, want %s", got, want)
	}
}

func TestBadTokensAreRejectedAndLogged(t *testing.T) {
	run(t, func(l *leader) {
		ago := func(d time.Duration) int64 { return time.Now().Add(-d).Unix() }
		for _, tt := range []struct {
			claims claims
			reason string
		}{
			{claims{"iss": "https://example.org"}, "different provider"},
			{claims{"aud": "other"}, "expected audience"},
			{claims{"aud": []string{"other", logintest.ClientID}, "azp": "other"}, "issued to the client"},
			{claims{"exp": ago(time.Second)}, "token is expired"},
			{claims{"exp": nil}, "token is expired"},
			{claims{"iat": ago(15 * time.Minute)}, "correct the clocks"},
			{claims{"iat": ago(-2 * time.Minute)}, "correct the clocks"},
			{claims{"iat": nil}, "has no numeric claim"},
			{claims{"nbf": ago(-6 * time.Minute)}, "before the nbf"},
			{claims{"nonce": oidc.Nonce(userkey.NewToken().ID())}, "for another login"},
			{claims{"email_verified": false}, "not verified"},
			{claims{"email_verified": "false"}, "not verified"},
			{claims{"email_verified": nil}, "is not verified: an admin can select another claim"},
			{claims{"email": nil}, "has no claim"},
			{claims{"email": "alice\n@example.com"}, "does not map to a valid user"},
			{claims{"sub": nil}, "does not map to a valid user"},
			{claims{"groups": []string{"sales", "Dev"}}, "lists Dev, sales"},
			{claims{"groups": nil}, "not in any group that has a role: the ID token has no claim"},
			{claims{"groups": []string{}}, "lists none"},
			{claims{"groups": nil, "_claim_names": claims{"groups": "src1"}, "_claim_sources": claims{"src1": claims{"endpoint": "https://example.org"}}}, "list fewer groups"},
		} {
			l.expectRejected(l.Token(tt.claims), tt.reason)
		}
		good, other := strings.Split(l.Token(nil), "."), strings.Split(l.Token(claims{"sub": "2"}), ".")
		payload, _ := base64.RawURLEncoding.DecodeString(good[1])
		l.expectRejected(good[0]+"."+other[1]+"."+good[2], "failed to verify signature")
		l.expectRejected(base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))+"."+good[1]+".", "unexpected signature algorithm")
		l.expectRejected(oidctest.SignIDToken(l.CA, "key", "HS256", string(payload)), "unexpected signature algorithm")
		l.expectRejected("not.a.token", "malformed")

		l.has(l.login(claims{"groups": "dev", "email_verified": "true", "nonce": "the provider's own"}), "[deployer]")
		if !strings.Contains(l.log.String(), `msg="user logged in" addr=192.0.2.9:1 user=`+alice) {
			l.t.Errorf("log: %s", &l.log)
		}
	})
}

func TestIDTokenIsSingleUse(t *testing.T) {
	run(t, func(l *leader) {
		token := l.Token(nil)
		if _, err := l.loginFrom("192.0.2.9", token); err != nil {
			l.t.Fatal(err)
		}
		l.expectRejected(token, "already been used")
		loggedOut := proto.CloneOf(l.user())
		loggedOut.Credentials = nil
		l.store.Commit(state.PutUser(loggedOut))
		l.expectRejected(token, "already been used")
		l.store.Commit(state.DeleteUser(alice))
		l.expectRejected(token, "already been used")
		l.has(l.login(nil), "[deployer]")
	})
}

// TestBackdatedToken logs in with a token whose issue time is five minutes in the past. Microsoft Entra ID backdates
// its tokens in this way. A replay of the token must be rejected until the token is too old to be accepted anyway.
func TestBackdatedToken(t *testing.T) {
	entra := func() claims {
		at := time.Now().Add(-5*time.Minute - 2*time.Second).Unix()
		return claims{"iat": at, "nbf": at, "email_verified": nil, "preferred_username": "alice@example.com"}
	}
	useUsername := func(s *clusterpb.ClusterSpec) { s.Oidc.UsernameClaim = "preferred_username" }
	for _, deleted := range []bool{false, true} {
		run(t, func(l *leader) {
			l.store.Commit(l.settings(useUsername))
			token := l.Token(entra())
			if _, err := l.loginFrom("192.0.2.9", token); err != nil {
				l.t.Fatal(err)
			}
			time.Sleep(9 * time.Minute)
			loggedOut := proto.CloneOf(l.user())
			loggedOut.Credentials = nil
			if l.store.Commit(state.PutUser(loggedOut)); deleted {
				l.store.Commit(state.DeleteUser(alice))
			}
			l.expectRejected(token, "already been used")
			time.Sleep(time.Minute)
			l.expectRejected(token, "correct the clocks")
		})
	}
	runWithFormat(t, format.Second, func(l *leader) {
		l.store.Commit(l.settings(useUsername))
		l.expectRejected(l.Token(entra()), "needs state format 3")
		l.has(l.login(claims{"preferred_username": "alice@example.com", "nbf": time.Now().Add(time.Minute).Unix()}), "[deployer]")
		if err := format.Check(l.store.State().Cluster(), l.user()); err != nil {
			l.t.Error(err)
		}
	})
}

func TestLoginCannotTakeAnotherUsersName(t *testing.T) {
	run(t, func(l *leader) {
		l.store.Commit(state.PutUser(&clusterpb.User{Name: "alice@example.com", Grants: []*clusterpb.Grant{{Role: access.Admin}}}))
		l.has(l.login(nil), "[deployer]")
		time.Sleep(time.Second)
		l.expectRejected(l.Token(claims{"sub": "2"}), "another account")

		disabled := proto.CloneOf(l.user())
		disabled.Disabled = true
		l.store.Commit(state.PutUser(disabled))
		l.expectRejected(l.Token(nil), "is disabled")
		l.expectRejected(l.Token(claims{"email": "new@example.com"}), "is already bound to user "+alice)
	})
}

func TestSettingsApplyToExistingLogins(t *testing.T) {
	const ended = `run "muster auth login"`
	for name, tt := range map[string]struct {
		edit func(*clusterpb.ClusterSpec)
		want string
	}{
		"role changed":                          {func(s *clusterpb.ClusterSpec) { s.Oidc.Groups[0].Grant.Role = access.Viewer }, "[viewer]"},
		"grant moved to the user's other group": {func(s *clusterpb.ClusterSpec) { s.Oidc.Groups[0].Group = "ops" }, "[deployer]"},
		"groups removed":                        {func(s *clusterpb.ClusterSpec) { s.Oidc.Groups = nil }, "[]"},
		"scopes":                                {func(s *clusterpb.ClusterSpec) { s.Oidc.Scopes = []string{"groups"} }, "[deployer]"},
		"TTL shortened":                         {func(s *clusterpb.ClusterSpec) { s.Oidc.TokenTtl = durationpb.New(time.Minute) }, ended},
		"issuer":                                {func(s *clusterpb.ClusterSpec) { s.Oidc.Issuer += "/other" }, ended},
		"client":                                {func(s *clusterpb.ClusterSpec) { s.Oidc.ClientId = "other" }, ended},
		"claim":                                 {func(s *clusterpb.ClusterSpec) { s.Oidc.GroupsClaim = "roles" }, ended},
		"provider removed":                      {func(s *clusterpb.ClusterSpec) { s.Oidc = nil }, ended},
	} {
		// The settings change either after the login, or after the server has validated the login but before it
		// commits the credential.
		for _, racing := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/racing=", racing), func(t *testing.T) {
				run(t, func(l *leader) {
					original, change := l.store.State().Cluster().GetSpec().GetOidc(), l.settings(tt.edit)
					if racing {
						l.store.Races = append(l.store.Races, func(*state.State) *raftpb.Change { return change })
					}
					id, _ := l.loginFrom("192.0.2.9", l.Token(claims{"groups": []string{"dev", "ops"}}))
					if !racing {
						l.store.Commit(change)
					}
					time.Sleep(time.Minute)
					l.has(id, tt.want)
					if tt.want == ended { // restoring the settings must not make the login valid again
						l.store.Commit(l.settings(func(s *clusterpb.ClusterSpec) { s.Oidc = original }))
						l.has(id, ended)
					}
				})
			})
		}
	}
}

func TestLoginsDoNotAccumulate(t *testing.T) {
	run(t, func(l *leader) {
		tidy := func() {
			for {
				changes, again := plan(l.store.State(), alice, time.Now())
				if len(changes) == 0 && again == 0 {
					return
				}
				l.store.Commit(changes...)
				time.Sleep(again)
			}
		}
		first := l.login(nil)
		for range 16 {
			l.login(nil)
		}
		l.has(first, "revoked")
		last := time.Now()
		if tidy(); l.user() != nil || time.Since(last) != 9*time.Hour {
			l.t.Errorf("after %s: %v; want no user an hour after the last login has expired", time.Since(last), l.user())
		}

		l.login(nil)
		disabled := proto.CloneOf(l.user())
		disabled.Disabled = true
		l.store.Commit(state.PutUser(disabled))
		if tidy(); !l.user().GetDisabled() || len(l.user().GetCredentials()) > 0 {
			l.t.Errorf("a disabled user must stay, without logins: %v", l.user())
		}
	})
}

func TestAnonymousCallersCannotFloodProvider(t *testing.T) {
	run(t, func(l *leader) {
		withdrawn := l.Token(nil)
		l.RotateKey()
		for i := range 2 * maxFailures {
			_, err := l.loginFrom("192.0.2.66", withdrawn)
			if errdefs.IsUnauthorized(err) != (i < maxFailures) || errdefs.IsResourceExhausted(err) != (i >= maxFailures) {
				l.t.Fatalf("attempt %d: %v", i, err)
			}
		}
		l.login(nil)
		if n := l.Requests(); n != 2 {
			l.t.Errorf("the provider got %d requests, want one for its configuration and one for its keys", n)
		}

		withdrawn = l.Token(claims{"sub": "2", "email": "bob@example.com"})
		l.RotateKey()
		time.Sleep(refetchAfter)
		l.expectRejected(withdrawn, "failed to verify signature")
		l.login(nil)
	})
}

func TestBrokenProviderDoesNotBlockCallers(t *testing.T) {
	run(t, func(l *leader) {
		l.Break(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		var callers sync.WaitGroup
		var waited atomic.Int32
		start := time.Now()
		for i := range 2 * maxWaiting {
			callers.Go(func() {
				if _, err := l.loginFrom(fmt.Sprint("198.51.100.", i), "x"); errdefs.IsFailedPrecondition(err) {
					waited.Add(1)
				}
			})
		}
		callers.Wait()
		if time.Since(start) != fetchTimeout || waited.Load() != maxWaiting || l.Requests() != 1 {
			l.t.Errorf("%d callers waited %s for %d requests", waited.Load(), time.Since(start), l.Requests())
		}

		for reason, fault := range map[string]http.HandlerFunc{
			"status 404": http.NotFound,
			"only https": http.RedirectHandler("http://192.0.2.1/", http.StatusFound).ServeHTTP,
			"too large":  func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20)) },
		} {
			l.Break(fault)
			time.Sleep(refetchAfter)
			l.expectRejected(l.Token(nil), reason)
		}
		l.Break(nil)
		time.Sleep(refetchAfter)
		l.login(nil)

		l.store.Commit(l.settings(func(s *clusterpb.ClusterSpec) { s.Oidc.Ca = nil }))
		l.expectRejected(l.Token(nil), "unknown authority")
	})
}
