package user

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// AddCredential registers a client-generated key as a credential of a user.
func (s *Server) AddCredential(ctx context.Context, r *accesspb.AddCredentialRequest) (*accesspb.AddCredentialResponse, error) {
	ttl := access.DefaultTTL
	if r.GetTtl() != nil {
		ttl = r.GetTtl().AsDuration()
	}
	return once.Write[*accesspb.AddCredentialResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			u, err := find(st, r.GetUser())
			if err != nil {
				return nil, err
			}
			// Reject a user who logs in through OIDC. A credential added here would stay valid after the user's account
			// at the identity provider is removed.
			if u.GetIdentity() != nil {
				return nil, fmt.Errorf(`user %s gets credentials only by "muster auth login": %w`, u.GetName(), errdefs.ErrFailedPrecondition)
			}
			u, err = access.WithCredential(u, &clusterpb.Credential{Id: r.GetId(), Kind: r.GetKind(), Description: r.GetDescription()}, ttl, time.Now())
			return state.PutUser(u), err
		},
		Answer: func(st *state.State, _ string) (*accesspb.AddCredentialResponse, error) {
			_, c, err := findCredential(state.UsersOf(st).All(), r.GetId())
			return &accesspb.AddCredentialResponse{Credential: c}, err
		},
	}.Do(ctx, s.Store)
}

// RevokeCredential removes a credential. Only admins can find other users' credentials.
func (s *Server) RevokeCredential(ctx context.Context, r *accesspb.RevokeCredentialRequest) (*accesspb.RevokeCredentialResponse, error) {
	return &accesspb.RevokeCredentialResponse{}, s.write(ctx, func(st *state.State) (*raftpb.Change, error) {
		users := state.UsersOf(st).All()
		if self := caller(ctx, st); !access.AllowsAll(self, access.ManageUser) {
			users = slices.Values([]*clusterpb.User{self})
		}
		u, revoked, err := findCredential(users, r.GetId())
		if err != nil {
			return nil, err
		}
		return state.PutUser(format.Strip(st.Cluster(), access.WithoutCredential(u, revoked.GetId()))), nil
	})
}

func findCredential(candidates iter.Seq[*clusterpb.User], prefix string) (owner *clusterpb.User, found *clusterpb.Credential, err error) {
	for u := range candidates {
		for _, c := range u.GetCredentials() {
			if !strings.HasPrefix(c.GetId(), prefix) {
				continue
			}
			if found != nil {
				return nil, nil, fmt.Errorf("credential %.12q is ambiguous: use more of its id: %w", prefix, errdefs.ErrInvalidArgument)
			}
			owner, found = u, c
		}
	}
	if found == nil {
		return nil, nil, fmt.Errorf("no credential %.12q: %w", prefix, errdefs.ErrNotFound)
	}
	return owner, found, nil
}
