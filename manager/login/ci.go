package login

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	oidcpb "github.com/muster/muster/proto/oidc/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// LoginCI exchanges a CI job's ID token for a credential, and logs the outcome.
func (s *Server) LoginCI(ctx context.Context, r *oidcpb.LoginCIRequest) (*oidcpb.LoginCIResponse, error) {
	return attempt(ctx, s, r, s.loginCI)
}

// ciLogin is one job's login.
type ciLogin struct {
	user, credentialID string
	token              trust.Token
	// issuer has signed the token. cas are the CAs of its trusts with which the signature was verified.
	issuer string
	cas    []string
	// outage is set if the issuer was down during the verification with any CA.
	outage call.Reason
}

func (s *Server) loginCI(ctx context.Context, r *oidcpb.LoginCIRequest) (*oidcpb.LoginCIResponse, error) {
	l := &ciLogin{user: r.GetUser(), credentialID: r.GetCredentialId()}
	if err := l.verify(ctx, &s.verifier, s.store.State(), string(r.GetIdToken())); err != nil {
		return nil, err
	}
	// Parallel jobs would conflict on their user's version, and one token could be used for two users concurrently.
	if err := s.ciWrites.Lock(ctx, ""); err != nil {
		return nil, err
	}
	defer s.ciWrites.Unlock("")
	match, err := l.match(s.store.State())
	if err != nil {
		return nil, err
	}
	l.user = match.User.GetName()
	caller := call.Principal{Kind: call.Person, User: l.user, CredentialID: l.credentialID, CIJob: l.token.Job(), Addr: call.From(ctx).Addr}
	ctx = call.NewContext(ctx, caller)
	return once.Write[*oidcpb.LoginCIResponse]{Decide: l.decide, Answer: l.answer}.Do(ctx, s.store)
}

// verify verifies a token with each CA that a trust of its issuer specifies. It contacts only a trusted issuer.
func (l *ciLogin) verify(ctx context.Context, v *verifier, st *state.State, idToken string) (err error) {
	if l.issuer, err = trust.Issuer(idToken); err != nil {
		return err
	}
	var cas []string
	for _, c := range trust.Candidates(state.UsersOf(st).All(), l.issuer) {
		cas = append(cas, string(c.Trust.GetCa()))
	}
	if len(cas) == 0 {
		return errdefs.ErrUnauthenticated.WithMessage(fmt.Sprintf(
			`no trust matches the ID token: its claim "iss" is %.256q; an admin can add one for exactly this issuer with "muster user trust add"`, l.issuer))
	}
	slices.Sort(cas)
	var payload []byte
	var failure error
	for _, ca := range slices.Compact(cas) {
		verified, err := v.payload(ctx, &clusterpb.OIDC{Issuer: l.issuer, Ca: []byte(ca), ClientId: st.Cluster().GetId()}, idToken)
		l.outage = cmp.Or(l.outage, call.ReasonOf(err))
		switch {
		case err == nil:
			payload = verified
			l.cas = append(l.cas, ca)
		case failure == nil || errdefs.IsUnauthorized(err): // a fault of the token is more useful than another trust's wrong CA
			failure = err
		}
	}
	if len(l.cas) == 0 {
		return call.WithReason(failure, l.outage)
	}
	l.token, err = trust.ParseToken(payload, time.Now())
	return err
}

func (l *ciLogin) match(st *state.State) (trust.Candidate, error) {
	var verified, unverified []trust.Candidate
	for _, c := range trust.Candidates(state.UsersOf(st).All(), l.issuer) {
		if slices.Contains(l.cas, string(c.Trust.GetCa())) {
			verified = append(verified, c)
		} else {
			unverified = append(unverified, c)
		}
	}
	match, err := l.token.Match(verified, l.user)
	if !errdefs.IsUnauthorized(err) {
		return match, err
	}
	// The mismatch would blame a claim that is correct.
	if _, unverifiedErr := l.token.Match(unverified, l.user); unverifiedErr == nil {
		err = call.WithReason(errdefs.ErrUnauthenticated.WithMessage(
			"the trust that matches the ID token cannot verify its issuer: retry, or have an admin check the trust's --ca"), l.outage)
	}
	return match, err
}

// decide matches the token again, because the trust may have been removed since.
func (l *ciLogin) decide(st *state.State) (*raftpb.Change, error) {
	match, err := l.match(st)
	if err != nil {
		return nil, err
	}
	replay := l.token.CheckUnused(st.Cluster(), state.UsersOf(st).All())
	existing := access.Credential(match.User, l.credentialID)
	switch {
	case replay != nil && existing.GetTrust() != "":
		return nil, nil //nolint:nilnil // the client repeats a login whose response was lost, so nothing changes
	case replay != nil:
		return nil, call.WithReason(replay, trust.ReasonUsed)
	case existing != nil:
		return nil, fmt.Errorf("credential %.12s: %w", l.credentialID, errdefs.ErrAlreadyExists)
	}
	u, err := l.token.Login(match, l.credentialID, time.Now())
	return state.PutUser(u), err
}

func (l *ciLogin) answer(st *state.State, _ string) (*oidcpb.LoginCIResponse, error) {
	u := state.UsersOf(st).Owner(l.credentialID)
	if err := access.CheckCredential(u, l.credentialID, time.Now()); err != nil {
		return nil, err
	}
	return &oidcpb.LoginCIResponse{User: u.GetName(), ExpiresAt: access.Credential(u, l.credentialID).GetExpiresAt()}, nil
}
