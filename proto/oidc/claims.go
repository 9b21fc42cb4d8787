package oidc

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// maxAge is the maximum age of an accepted ID token, regardless of the token's own expiry. It limits
	// how long the cluster must record that a token was used.
	maxAge = 5 * time.Minute
	// maxSkew is how far the provider's clock may be ahead.
	maxSkew = time.Minute

	noncePrefix = "muster-"
)

// Nonce returns the nonce that a client requests in the ID token, which binds the token to one
// credential. The device flow (RFC 8628) has no nonce, so a provider may ignore it.
func Nonce(credentialID string) string { return noncePrefix + credentialID }

// Claims are the claims of an ID token whose signature, issuer, audience and expiry were verified.
type Claims map[string]any

// ParseClaims reads the payload of an ID token. The error is an Unauthenticated.
func ParseClaims(payload []byte) (c Claims, _ error) {
	if err := json.Unmarshal(payload, &c); err != nil {
		return nil, errUnauthenticated("the claims of the ID token are not a JSON object")
	}
	return c, nil
}

// User returns the user that the claims describe, without credentials. The error is an
// Unauthenticated, or a PermissionDenied if none of the user's groups has a role.
func (c Claims) User(o *clusterpb.OIDC, credentialID string, now time.Time) (*clusterpb.User, error) {
	if err := cmp.Or(c.checkRecipient(o, credentialID), c.checkAge(now), c.checkName(UsernameClaim(o))); err != nil {
		return nil, err
	}
	u := &clusterpb.User{Name: access.ProviderPrefix + c.text(UsernameClaim(o)), Identity: &clusterpb.Identity{
		Issuer: o.GetIssuer(), Subject: c.text("sub"), Groups: c.groups(GroupsClaim(o)), IssuedAt: timestamppb.New(c.issuedAt()), Settings: digest(o),
	}}
	if err := cmp.Or(checkText("subject", c.text("sub")), access.ValidateUser(u)); err != nil {
		return nil, errUnauthenticated("the ID token does not map to a valid user: %s", strings.TrimSuffix(err.Error(), ": "+errdefs.ErrInvalidArgument.Error()))
	}
	if len(grantsOf(u.GetIdentity(), o)) == 0 {
		return nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("user %s is not in any group that has a role: the claim %s of the ID token lists %.300s",
			u.GetName(), text.Quote(GroupsClaim(o)), cmp.Or(strings.Join(u.GetIdentity().GetGroups(), ", "), "none")))
	}
	return u, nil
}

func (c Claims) checkRecipient(o *clusterpb.OIDC, credentialID string) error {
	if party := c.text("azp"); party != "" && party != o.GetClientId() { // OpenID Connect Core, 3.1.3.7
		return errUnauthenticated("the ID token was issued to the client %s, not to %s", text.Quote(party), text.Quote(o.GetClientId()))
	}
	if nonce := c.text("nonce"); strings.HasPrefix(nonce, noncePrefix) && nonce != Nonce(credentialID) {
		return errUnauthenticated("the ID token was issued for another login")
	}
	return nil
}

func (c Claims) checkAge(now time.Time) error {
	if age := now.Sub(c.issuedAt()); age >= maxAge || age < -maxSkew {
		return errUnauthenticated("the ID token was issued at %s and the current time is %s: log in again, or correct the clocks",
			c.issuedAt().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

func (c Claims) checkName(claim string) error {
	if c.text(claim) == "" {
		return errUnauthenticated("the ID token has no claim %s for the user name: an admin can set other scopes or another claim", text.Quote(claim))
	}
	// Many providers let users enter any address. Some encode the flag as a string.
	if verified := c["email_verified"]; claim == emailClaim && verified != true && verified != "true" {
		return errUnauthenticated("the provider has not verified the e-mail address %s", text.Quote(c.text(claim)))
	}
	return nil
}

func (c Claims) text(claim string) string {
	s, _ := c[claim].(string)
	return s
}

func (c Claims) issuedAt() time.Time {
	seconds, _ := c["iat"].(float64)
	return time.Unix(int64(seconds), 0).UTC()
}

// groups reads a list or a single name. It omits names that are not valid in the settings.
func (c Claims) groups(claim string) (groups []string) {
	values, isList := c[claim].([]any)
	if !isList {
		values = []any{c[claim]}
	}
	for _, value := range values {
		if group, _ := value.(string); checkText("group", group) == nil {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

func errUnauthenticated(format string, args ...any) error {
	return errdefs.ErrUnauthenticated.WithMessage(fmt.Sprintf(format, args...))
}
