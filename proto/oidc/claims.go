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

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// maxAge is the maximum age of an accepted ID token, regardless of the token's own expiry. It limits how
	// long the cluster must record that a token was used. It must exceed 5 minutes, because Microsoft Entra ID
	// backdates its tokens by that much.
	maxAge = 15 * time.Minute
	// secondFormatMaxAge replaces maxAge in state format 2. That format can record the use of a token only for this
	// long.
	secondFormatMaxAge = 5 * time.Minute
	// maxSkew is how far the provider's clock may be ahead.
	maxSkew = time.Minute

	noncePrefix = "muster-"
)

// Nonce returns the nonce that a client requests in the ID token. The nonce binds the token to one credential. The
// device flow (RFC 8628) does not define a nonce, so a provider may ignore the request.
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
		return nil, errUnauthenticated("the ID token does not map to a valid user: %s", errtext.Line(err))
	}
	if len(grantsOf(u.GetIdentity(), o)) == 0 {
		return nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("user %s is not in any group that has a role: %s",
			u.GetName(), c.describeGroups(GroupsClaim(o))))
	}
	return u, nil
}

// describeGroups lists the groups for an error message, or explains why the token has none.
func (c Claims) describeGroups(claim string) string {
	// Microsoft Entra ID replaces a list of more than 200 groups by a reference (OpenID Connect Core, 5.6.2).
	if references, _ := c["_claim_names"].(map[string]any); references[claim] != nil {
		return fmt.Sprintf("the ID token has a reference in place of the claim %s: have the provider list fewer groups",
			text.Quote(claim))
	}
	if c[claim] == nil {
		return fmt.Sprintf(`the ID token has no claim %s: an admin can set --scope or --groups-claim with "muster auth oidc set"`, text.Quote(claim))
	}
	return fmt.Sprintf("the claim %s of the ID token lists %.300s", text.Quote(claim), cmp.Or(strings.Join(c.groups(claim), ", "), "none"))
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
	if _, ok := c["iat"].(float64); !ok {
		return errUnauthenticated(`the ID token has no numeric claim "iat" with its issue time`)
	}
	if age := now.Sub(c.issuedAt()); age >= maxAge || age < -maxSkew {
		return errUnauthenticated("the ID token was issued at %s and the current time is %s: log in again, or correct the clocks",
			c.issuedAt().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

func (c Claims) checkName(claim string) error {
	if c.text(claim) == "" {
		return errUnauthenticated("the ID token has no claim %s for the user name: an admin can set --scope or --username-claim with %q",
			text.Quote(claim), "muster auth oidc set")
	}
	// Many providers let users enter any email address, so check email_verified. Some providers encode that claim
	// as a string.
	switch verified := c["email_verified"]; {
	case claim != emailClaim, verified == true, verified == "true":
		return nil
	case verified == nil: // Microsoft Entra ID and Okta omit email_verified
		return errUnauthenticated(`the ID token has no claim "email_verified", so the e-mail address %s is not verified: `+
			`an admin can select another claim with "muster auth oidc set --username-claim"`, text.Quote(c.text(claim)))
	}
	return errUnauthenticated("the provider has not verified the e-mail address %s", text.Quote(c.text(claim)))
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
