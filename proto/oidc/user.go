package oidc

import (
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// retention is how long an expired login is kept, so that its owner gets an "expired" error
	// rather than "unknown".
	retention = time.Hour
	// maxLogins limits the logins of one user. A new login evicts the oldest.
	maxLogins = 16
)

// Login returns the user to store after a login with the given credential. The "claimed" argument is the result of
// [Claims.User], and the "users" argument yields all users of the cluster. Errors are Unauthenticated, InvalidArgument
// for an invalid credential ID, or FailedPrecondition if the token is too old for the state format.
func Login(c *clusterpb.Cluster, users iter.Seq[*clusterpb.User], claimed *clusterpb.User, credentialID string, now time.Time) (*clusterpb.User, error) {
	identity, err := withStaleAt(c, claimed.GetIdentity(), now)
	if err != nil {
		return nil, err
	}
	u := &clusterpb.User{Name: claimed.GetName()}
	for other := range users {
		if err := checkBinding(other, claimed); err != nil {
			return nil, err
		}
		if other.GetName() == claimed.GetName() {
			u = proto.CloneOf(other)
		}
	}
	for _, spent := range []*timestamppb.Timestamp{u.GetIdentity().GetIssuedAt(), c.GetSpentIdTokens()} {
		if !identity.GetIssuedAt().AsTime().After(spent.AsTime()) {
			return nil, errUnauthenticated("this ID token of user %s, or a newer one, has already been used: log in again", u.GetName())
		}
	}
	if u.GetDisabled() {
		return nil, errUnauthenticated("user %s is disabled", u.GetName())
	}
	if u.GetIdentity().GetSettings() != identity.GetSettings() {
		u.Credentials = nil // the OIDC settings changed, so the old logins may belong to a different person
	}
	u.Identity, u.Grants = identity, nil
	u.Credentials = u.GetCredentials()[max(0, len(u.GetCredentials())+1-maxLogins):]
	login := &clusterpb.Credential{Id: credentialID, Kind: clusterpb.Credential_KIND_TOKEN, Description: "login"}
	return access.WithCredential(u, login, TTL(c.GetSpec().GetOidc()), now)
}

// withStaleAt returns a copy of the identity with StaleAt set. Until that time, the state machine must prevent a replay
// of the identity's token. Before state format 3, StaleAt cannot be stored. withStaleAt then returns the identity
// unchanged, or an error if the token's age has reached secondFormatMaxAge.
func withStaleAt(c *clusterpb.Cluster, identity *clusterpb.Identity, now time.Time) (*clusterpb.Identity, error) {
	issued := identity.GetIssuedAt().AsTime()
	err := feature.OldIDTokens.Require(c, "an ID token that was issued 5 or more minutes ago")
	switch {
	case err == nil:
		identity = proto.CloneOf(identity)
		identity.StaleAt = timestamppb.New(issued.Add(maxAge))
	case now.Sub(issued) >= secondFormatMaxAge:
		return nil, err
	}
	return identity, nil
}

// checkBinding keeps a user name bound to one OIDC subject for as long as the user exists. The provider guarantees
// unique subjects, but not unique names. Without the binding, an account that took over a name would get the roles
// of the name's previous owner. Also, a disabled user could log in again under a new name.
func checkBinding(known, claimed *clusterpb.User) error {
	was, is := known.GetIdentity(), claimed.GetIdentity()
	sameName, sameSubject := known.GetName() == claimed.GetName(), was.GetSubject() == is.GetSubject()
	switch {
	case was.GetIssuer() != is.GetIssuer() || sameName == sameSubject:
		return nil
	case sameName:
		return errUnauthenticated(`user %s belongs to another account at the provider: an admin can free the name with "muster user rm"`, known.GetName())
	default:
		return errUnauthenticated(`this provider account is already bound to user %s: an admin can free it with "muster user rm"`, known.GetName())
	}
}

// Conform returns u updated for the OIDC settings o, which may be nil, and the current time. It grants the roles of
// the user's groups and caps logins at the allowed lifetime. It returns nil if the user can be deleted. It returns
// u itself if nothing changes or u is not from an identity provider. The state machine calls Conform, so the
// behavior must not change within a state format.
func Conform(u *clusterpb.User, o *clusterpb.OIDC, now time.Time) *clusterpb.User {
	if u.GetIdentity() == nil {
		return u
	}
	next, trusted := proto.CloneOf(u), o != nil && u.GetIdentity().GetSettings() == digest(o)
	next.Grants = nil
	if trusted {
		next.Grants = grantsOf(u.GetIdentity(), o)
	}
	next.Credentials = slices.DeleteFunc(next.GetCredentials(), func(c *clusterpb.Credential) bool {
		end := now
		if trusted {
			end = c.GetCreatedAt().AsTime().Add(TTL(o))
		}
		if end.Before(c.GetExpiresAt().AsTime()) {
			c.ExpiresAt = timestamppb.New(end)
		}
		return !now.Before(c.GetExpiresAt().AsTime().Add(retention))
	})
	switch {
	case len(next.GetCredentials()) == 0 && !next.GetDisabled() && !Replayable(u, now):
		return nil
	case proto.Equal(next, u):
		return u
	}
	return next
}

// Due returns the next time after now at which [Conform] may change an OIDC user even though the settings are
// unchanged. It returns zero if there is no such time.
func Due(u *clusterpb.User, now time.Time) (due time.Time) {
	times := []time.Time{staleAt(u)}
	for _, c := range u.GetCredentials() {
		times = append(times, c.GetExpiresAt().AsTime().Add(retention))
	}
	for _, t := range times {
		if t.After(now) && (due.IsZero() || t.Before(due)) {
			due = t
		}
	}
	return due
}

// Replayable reports whether the user's last ID token is still fresh enough for a login.
func Replayable(u *clusterpb.User, now time.Time) bool {
	return u.GetIdentity() != nil && now.Before(staleAt(u))
}

func staleAt(u *clusterpb.User) time.Time {
	if at := u.GetIdentity().GetStaleAt(); at != nil {
		return at.AsTime()
	}
	return u.GetIdentity().GetIssuedAt().AsTime().Add(secondFormatMaxAge)
}

func grantsOf(identity *clusterpb.Identity, o *clusterpb.OIDC) (grants []*clusterpb.Grant) {
	for _, g := range o.GetGroups() {
		if slices.Contains(identity.GetGroups(), g.GetGroup()) && !access.HasGrant(grants, g.GetGrant()) {
			grants = append(grants, g.GetGrant())
		}
	}
	return grants
}
