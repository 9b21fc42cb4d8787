package user

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kuberbac"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/accounts"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// WhoAmI describes the caller.
func (s *Server) WhoAmI(ctx context.Context, _ *accesspb.WhoAmIRequest) (*accesspb.WhoAmIResponse, error) {
	p := call.From(ctx)
	if p.Kind != call.Person {
		return &accesspb.WhoAmIResponse{}, nil
	}
	u, err := accounts.Caller(s.Store.State(), p.CredentialID, time.Now())
	return &accesspb.WhoAmIResponse{User: u, Credential: access.Credential(u, p.CredentialID)}, err
}

// CheckAccess reports whether a user has a permission.
func (s *Server) CheckAccess(ctx context.Context, r *accesspb.CheckAccessRequest) (*accesspb.CheckAccessResponse, error) {
	p, err := access.ParsePermission(r.GetVerb(), r.GetKind())
	if err != nil {
		return nil, err
	}
	st := s.Store.State()
	u := caller(ctx, st)
	if r.GetUser() != "" {
		if err := access.Check(u, access.ManageUser); err != nil {
			return nil, err
		}
		if u, err = findSubject(st, r.GetUser()); err != nil {
			return nil, err
		}
	}
	if u.GetDisabled() {
		return &accesspb.CheckAccessResponse{Reason: "user " + u.GetName() + " is disabled"}, nil
	}
	err = authz.NewScope(st, u).Named(p, r.GetKind(), r.GetName())
	if errdefs.IsPermissionDenied(err) && !r.GetEnforce() {
		return &accesspb.CheckAccessResponse{Reason: err.Error()}, nil
	}
	return &accesspb.CheckAccessResponse{Allowed: err == nil}, err
}

// findSubject returns a user, or else the service account with that user name.
func findSubject(st *state.State, name string) (*clusterpb.User, error) {
	u, err := find(st, name)
	if a, isAccount := kuberbac.ParseAccount(name); err != nil && isAccount {
		return accounts.User(st, a), nil
	}
	return u, err
}

// caller returns the calling user. Root on a manager counts as an admin.
func caller(ctx context.Context, st *state.State) *clusterpb.User {
	p := call.From(ctx)
	if p.Kind&(call.Local|call.Manager) != 0 {
		return &clusterpb.User{Name: "root", Grants: []*clusterpb.Grant{{Role: access.Admin}}}
	}
	return state.UsersOf(st).Owner(p.CredentialID)
}
