package state

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/oidc"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// KindUser is the kind of users. A user's ID is its name.
const KindUser Kind = "user"

const (
	userByCredential = iota
	userByRevokedID
)

// maxUsers limits the number of users, because an identity provider can add one with each login.
const maxUsers = 10_000

func userKind() *kind[*clusterpb.User] {
	return &kind[*clusterpb.User]{
		name: KindUser,
		key:  (*clusterpb.User).GetName,
		indexes: []func(*clusterpb.User) []string{
			userByCredential: func(u *clusterpb.User) (ids []string) {
				for _, c := range u.GetCredentials() {
					ids = append(ids, c.GetId())
				}
				return ids
			},
			userByRevokedID: (*clusterpb.User).GetRevokedIds,
		},
		item: func(u *clusterpb.User) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_User{User: u}}
		},
		object:    (*raftpb.SnapshotItem).GetUser,
		returnsID: true,
	}
}

// shiftCredentials corrects the credentials that were created while the clock was ahead. Shifting the older ones would
// lock their users out. So would trusting a clock that was reset to a time before the cluster's creation.
func (tx *tx) shiftCredentials(by time.Duration) {
	if c := tx.cluster.one(); !feature.CredentialClock.In(c) || tx.now.Before(c.GetCreatedAt().AsTime()) {
		return
	}
	for _, old := range slices.Collect(tx.users.all()) {
		u := proto.CloneOf(old)
		for _, c := range u.GetCredentials() {
			if c.GetCreatedAt().AsTime().After(tx.now) {
				shiftBack(by, &c.CreatedAt, &c.ExpiresAt)
			}
		}
		if !proto.Equal(old, u) {
			tx.users.put(u)
			notify(tx, tx.users.kind, u)
		}
	}
}

// Users are the users in one state.
type Users struct{ state *State }

// UsersOf returns the users in s.
func UsersOf(s *State) Users { return Users{s} }

// All yields every user, ordered by name.
func (u Users) All() iter.Seq[*clusterpb.User] { return objectsOf(u.state).users.all() }

// Named returns the user with that name.
func (u Users) Named(name string) (*clusterpb.User, bool) { return objectsOf(u.state).users.get(name) }

// Owner returns the user who has the credential, even if the credential is no longer valid. Owner returns nil if there
// is no such user.
func (u Users) Owner(credentialID string) *clusterpb.User {
	return objectsOf(u.state).credentialOwner(credentialID)
}

func (o *objects) credentialOwner(credentialID string) *clusterpb.User {
	for owner := range o.users.with(userByCredential, credentialID) {
		return owner
	}
	return nil
}

// FormerOwner returns the user who had a recently revoked credential, or nil.
func (u Users) FormerOwner(credentialID string) *clusterpb.User {
	for owner := range objectsOf(u.state).users.with(userByRevokedID, credentialID) {
		return owner
	}
	return nil
}

// PutUser creates a user if its version is 0, or replaces the user at that version.
func PutUser(u *clusterpb.User) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutUser{PutUser: &raftpb.PutUser{User: u}}}
}

// DeleteUser removes a user with its credentials.
func DeleteUser(name string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteUser{DeleteUser: &raftpb.DeleteUser{Name: name}}}
}

func (tx *tx) putUser(next *clusterpb.User) error {
	if next.GetName() == "" {
		return reject(invalid, "a user needs a name")
	}
	old, exists := tx.users.get(next.GetName())
	if err := checkVersion("user "+next.GetName(), old.GetVersion(), next.GetVersion()); err != nil {
		return err
	}
	if !exists && tx.users.len() >= maxUsers {
		return reject(exhausted, "there are %d users already: remove one", maxUsers)
	}
	for _, c := range next.GetCredentials() {
		if owner := tx.credentialOwner(c.GetId()); owner != nil && owner != old {
			return reject(alreadyExists, "credential %.12s belongs to another user", c.GetId())
		}
	}
	tx.replaceUser(old, tx.applyOIDCSettings(next))
	return nil
}

// applyOIDCSettings applies the OIDC settings to an identity provider's user. This runs in the state machine, so new
// settings take effect as soon as their log entry is applied. They therefore also apply to a login that was authorized
// before that entry but is committed after it.
func (tx *tx) applyOIDCSettings(u *clusterpb.User) *clusterpb.User {
	return oidc.Conform(u, tx.cluster.one().GetSpec().GetOidc(), tx.now)
}

func (tx *tx) applyOIDCSettingsToAll() {
	for _, old := range slices.Collect(tx.users.all()) {
		if next := tx.applyOIDCSettings(old); next != old {
			tx.replaceUser(old, next)
		}
	}
}

// replaceUser creates, replaces or removes a user. old is nil on creation, and next is nil on
// removal.
func (tx *tx) replaceUser(old, next *clusterpb.User) {
	switch {
	case next != nil:
		u, now := shallow(next), timestamppb.New(tx.now)
		u.Version, u.CreatedAt, u.UpdatedAt = tx.index, cmp.Or(old.GetCreatedAt(), now), now
		set(tx, &tx.users, u)
	case old != nil:
		remove(tx, &tx.users, old)
	}
}

func (tx *tx) deleteUser(name string) error {
	u, ok := tx.users.get(name)
	if !ok {
		return reject(notFound, "no user %q", name)
	}
	remove(tx, &tx.users, u)
	tx.keepUsedTokens(u)
	// Up to this point, the user's record has prevented a replay of the user's last ID token. To keep that protection,
	// store the token's issue time in the cluster object. Logins then reject every token issued at or before that time.
	if issued := u.GetIdentity().GetIssuedAt(); oidc.Replayable(u, tx.now) && issued.AsTime().After(tx.cluster.one().GetSpentIdTokens().AsTime()) {
		c := shallow(tx.cluster.one())
		c.SpentIdTokens = issued
		set(tx, &tx.cluster, c)
	}
	return nil
}

// keepUsedTokens moves a removed user's used tokens to the cluster, so that no other trust admits them.
func (tx *tx) keepUsedTokens(u *clusterpb.User) {
	if len(u.GetUsedTokens()) == 0 {
		return
	}
	c := shallow(tx.cluster.one())
	c.UsedTokens = slices.DeleteFunc(slices.Concat(c.GetUsedTokens(), u.GetUsedTokens()), func(used *clusterpb.UsedToken) bool {
		return !tx.now.Before(used.GetStaleAt().AsTime())
	})
	set(tx, &tx.cluster, c)
}
