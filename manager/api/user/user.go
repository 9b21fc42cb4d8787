// Package user implements the API for users, their roles and their credentials.
package user

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/image/imagescope"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/page"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Server implements UserService.
type Server struct {
	accesspb.UnimplementedUserServiceServer
	Store once.Store
}

// ListUsers lists the users by name.
func (s *Server) ListUsers(_ context.Context, r *accesspb.ListUsersRequest) (*accesspb.ListUsersResponse, error) {
	p, err := page.Of("users", r)
	if err != nil {
		return nil, err
	}
	users, next := page.Cut(p, state.UsersOf(s.Store.State()).All(), (*clusterpb.User).GetName, func(u *clusterpb.User) *clusterpb.User { return u })
	return &accesspb.ListUsersResponse{Users: users, NextPageToken: next}, nil
}

// GetUser returns one user.
func (s *Server) GetUser(_ context.Context, r *accesspb.GetUserRequest) (*accesspb.GetUserResponse, error) {
	u, err := find(s.Store.State(), r.GetName())
	return &accesspb.GetUserResponse{User: u}, err
}

// CreateUser creates a user without credentials.
func (s *Server) CreateUser(ctx context.Context, r *accesspb.CreateUserRequest) (*accesspb.CreateUserResponse, error) {
	err := s.write(ctx, func(st *state.State) (*raftpb.Change, error) {
		u := &clusterpb.User{Name: r.GetName()}
		return state.PutUser(u), cmp.Or(grant(st, u, r.GetGrants()), feature.Users.Require(st.Cluster(), "creating users"))
	})
	if err != nil {
		return nil, err
	}
	return &accesspb.CreateUserResponse{Warnings: imagescope.Warnings(claims.Users(s.Store.State()), r.GetName(), r.GetGrants())}, nil
}

// UpdateUser changes the grants of a user, or disables or enables the user.
func (s *Server) UpdateUser(ctx context.Context, r *accesspb.UpdateUserRequest) (*accesspb.UpdateUserResponse, error) {
	err := s.write(ctx, func(st *state.State) (*raftpb.Change, error) {
		u, err := find(st, r.GetName())
		if err != nil {
			return nil, err
		}
		if u.GetIdentity() != nil && len(r.GetAddGrants())+len(r.GetRemoveGrants()) > 0 {
			return nil, fmt.Errorf(`user %s has the roles of its groups: change the groups' roles with "muster auth oidc": %w`,
				u.GetName(), errdefs.ErrFailedPrecondition)
		}
		for _, g := range r.GetRemoveGrants() {
			if !access.HasGrant(u.GetGrants(), g) {
				return nil, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("user %s does not have the role %s; current roles: %s",
					u.GetName(), text.Quote(access.FormatGrant(g)), cmp.Or(access.FormatGrants(u), "none")))
			}
		}
		u = proto.CloneOf(u)
		u.Grants = slices.DeleteFunc(u.GetGrants(), func(g *clusterpb.Grant) bool { return access.HasGrant(r.GetRemoveGrants(), g) })
		if r.Disabled != nil {
			u.Disabled = r.GetDisabled()
		}
		return state.PutUser(u), grant(st, u, r.GetAddGrants())
	})
	if err != nil {
		return nil, err
	}
	return &accesspb.UpdateUserResponse{Warnings: imagescope.Warnings(claims.Users(s.Store.State()), r.GetName(), r.GetAddGrants())}, nil
}

// RemoveUser removes a user and revokes its credentials.
func (s *Server) RemoveUser(ctx context.Context, r *accesspb.RemoveUserRequest) (*accesspb.RemoveUserResponse, error) {
	return &accesspb.RemoveUserResponse{}, s.write(ctx, func(st *state.State) (*raftpb.Change, error) {
		_, err := find(st, r.GetName())
		return state.DeleteUser(r.GetName()), err
	})
}

func (s *Server) write(ctx context.Context, decide func(*state.State) (*raftpb.Change, error)) error {
	_, err := once.Write[string]{Decide: decide, Answer: once.ID}.Do(ctx, s.Store)
	return err
}

// grant adds the missing grants to u and validates u.
func grant(st *state.State, u *clusterpb.User, grants []*clusterpb.Grant) error {
	for _, g := range grants {
		if err := imagescope.CheckFormat(st.Cluster(), g); err != nil {
			return err
		}
		if !access.HasGrant(u.GetGrants(), g) {
			u.Grants = append(u.Grants, g)
		}
	}
	return access.ValidateUser(u)
}

func find(st *state.State, name string) (*clusterpb.User, error) {
	u, ok := state.UsersOf(st).Named(name)
	if !ok {
		return nil, fmt.Errorf("no user %s: %w", text.Quote(name), errdefs.ErrNotFound)
	}
	return u, nil
}
