// Package login lets users log in through an OpenID Connect provider. The client obtains an ID token itself. The
// leader verifies the token and stores a client key as a credential of the token's user. From then on, the credential
// works like any other credential, and the provider is not queried again. The rules are in proto/oidc.
// CI jobs log in the same way, by the rules in internal/api/trust. See DESIGN.md.
//
// The state machine derives a user's roles from groups, so the log entry that changes the provider's settings also
// updates the roles.
package login

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/internal/keylock"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/oidc"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxWaiting limits the total number of logins in progress. maxWaitingEach is the limit per
	// address.
	maxWaiting, maxWaitingEach = 128, 8
	// maxFailures is how many logins from one address may fail in a failurePeriod.
	maxFailures, failurePeriod = 30, time.Minute
)

var errTooMany = errdefs.ErrResourceExhausted.WithMessage("too many logins are in progress, or have failed from this address: try again in a minute")

// Server implements LoginService.
type Server struct {
	oidcpb.UnimplementedLoginServiceServer

	store    once.Store
	log      *slog.Logger
	verifier verifier
	waiting  *quota.Quota
	failures *quota.Failures
	// retried counts the failures that clients retry. They must not lock out parallel jobs, so it limits only the log.
	retried *quota.Failures
	// ciWrites serializes the logins of CI jobs. It has a single key.
	ciWrites keylock.Locks
}

// NewServer returns a server that calls dial, with HOST:PORT, to connect to the provider.
func NewServer(store once.Store, dial func(ctx context.Context, addr string) (net.Conn, error), log *slog.Logger) *Server {
	return &Server{
		store: store, log: log,
		verifier: verifier{dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }},
		waiting:  quota.New(maxWaiting, maxWaitingEach), failures: quota.NewFailures(maxFailures, failurePeriod),
		retried: quota.NewFailures(maxFailures, failurePeriod),
	}
}

// GetProvider returns the provider from which a client can get an ID token. It requires no
// authentication.
func (s *Server) GetProvider(context.Context, *oidcpb.GetProviderRequest) (*oidcpb.GetProviderResponse, error) {
	o := s.store.State().Cluster().GetSpec().GetOidc()
	if o == nil {
		return nil, oidc.ErrNoProvider
	}
	return &oidcpb.GetProviderResponse{Issuer: o.GetIssuer(), ClientId: o.GetClientId(), Ca: o.GetCa(), Scopes: oidc.Scopes(o), ClientSecret: o.GetClientSecret()}, nil
}

// Login exchanges an ID token for a credential, and logs the outcome.
func (s *Server) Login(ctx context.Context, r *oidcpb.LoginRequest) (*oidcpb.LoginResponse, error) {
	return attempt(ctx, s, r, s.login)
}

type loginRequest interface{ GetCredentialId() string }

type loginResponse interface{ GetUser() string }

// attempt runs a login within the limits of the caller's address, and logs the outcome.
func attempt[Q loginRequest, R loginResponse](ctx context.Context, s *Server, r Q, login func(context.Context, Q) (R, error)) (none R, _ error) {
	addr := call.From(ctx).Addr
	source := call.Host(addr)
	if !s.failures.Allow(source, time.Now()) {
		return none, errTooMany
	}
	release, ok := s.waiting.Take(source)
	if !ok {
		return none, errTooMany
	}
	defer release()
	response, err := login(ctx, r)
	if err != nil {
		s.recordFailure(ctx, addr, err)
		return none, err
	}
	s.log.InfoContext(ctx, "user logged in", "addr", addr, "user", response.GetUser(), "credential", r.GetCredentialId())
	return response, nil
}

func (s *Server) recordFailure(ctx context.Context, addr string, err error) {
	source, counter := call.Host(addr), s.failures
	if reason := call.ReasonOf(err); reason == trust.ReasonUsed || reason == trust.ReasonIssuerDown {
		if !s.retried.Allow(source, time.Now()) {
			return
		}
		counter = s.retried
	}
	counter.Count(source, time.Now())
	s.log.WarnContext(ctx, "login refused", "addr", addr, "err", err)
}

func (s *Server) login(ctx context.Context, r *oidcpb.LoginRequest) (*oidcpb.LoginResponse, error) {
	o, credentialID := s.store.State().Cluster().GetSpec().GetOidc(), r.GetCredentialId()
	if o == nil {
		return nil, oidc.ErrNoProvider
	}
	claims, err := s.verifier.verify(ctx, o, string(r.GetIdToken()))
	if err != nil {
		return nil, err
	}
	claimed, err := claims.User(o, credentialID, time.Now())
	if err != nil {
		return nil, err
	}
	// Events record the user as the cause. If the settings change in the meantime, the state machine checks the login
	// against the new settings.
	ctx = call.NewContext(ctx, call.Principal{Kind: call.Person, User: claimed.GetName(), CredentialID: credentialID, Addr: call.From(ctx).Addr})
	return once.Write[*oidcpb.LoginResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			u, err := oidc.Login(st.Cluster(), state.UsersOf(st).All(), claimed, credentialID, time.Now())
			return state.PutUser(u), err
		},
		Answer: func(st *state.State, _ string) (*oidcpb.LoginResponse, error) {
			u := state.UsersOf(st).Owner(credentialID)
			response := &oidcpb.LoginResponse{User: u.GetName(), ExpiresAt: access.Credential(u, credentialID).GetExpiresAt()}
			return response, access.CheckCredential(u, credentialID, time.Now())
		},
	}.Do(ctx, s.store)
}
