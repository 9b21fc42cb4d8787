// Package oidc defines the rules for logins through an OpenID Connect provider: validation of the
// settings, mapping claims to a user, and how that user changes with the settings or over time. It
// is pure. manager/login verifies the tokens.
package oidc

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// MaxCA limits the CA certificates that verify the provider, in bytes.
	MaxCA = 64 << 10

	defaultTTL, minTTL, maxTTL = 8 * time.Hour, time.Minute, 720 * time.Hour

	maxText   = 256 // bytes of any one setting, and of a group's name
	maxScopes = 16
	maxGroups = 256 // pairs of a group and a role

	emailClaim = "email"
)

// ErrNoProvider is returned for an operation that needs an identity provider if the cluster has
// none.
var ErrNoProvider = errdefs.ErrFailedPrecondition.WithMessage(`the cluster has no identity provider: an admin can set one with "muster auth oidc set"`)

// TTL returns how long a login lasts.
func TTL(o *clusterpb.OIDC) time.Duration {
	if o.GetTokenTtl() == nil {
		return defaultTTL
	}
	return o.GetTokenTtl().AsDuration()
}

// Scopes returns all scopes that a client requests.
func Scopes(o *clusterpb.OIDC) []string {
	switch scopes := o.GetScopes(); {
	case len(scopes) == 0:
		return []string{"openid", "email", "profile"}
	case slices.Contains(scopes, "openid"):
		return scopes
	default:
		return append([]string{"openid"}, scopes...)
	}
}

// UsernameClaim returns the claim that names a user.
func UsernameClaim(o *clusterpb.OIDC) string { return cmp.Or(o.GetUsernameClaim(), emailClaim) }

// GroupsClaim returns the claim that lists a user's groups.
func GroupsClaim(o *clusterpb.OIDC) string { return cmp.Or(o.GetGroupsClaim(), "groups") }

// digest hashes the settings that determine which tokens are trusted and how they are interpreted. The state
// machine compares digests, so the hash must be deterministic. Strings are therefore quoted in ASCII: the output of
// plain %q depends on the toolchain's Unicode version.
func digest(o *clusterpb.OIDC) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%+q %+q %+q %+q", o.GetIssuer(), o.GetClientId(), UsernameClaim(o), GroupsClaim(o)))
	return fmt.Sprintf("%x", sum[:16])
}

// Validate returns InvalidArgument for settings that cannot be stored. nil is valid.
func Validate(o *clusterpb.OIDC) error {
	if o == nil {
		return nil
	}
	switch u, err := url.Parse(o.GetIssuer()); {
	case err == nil && u.User != nil:
		return errtext.Invalidf("issuer at %s: its URL must not contain credentials", text.Quote(u.Host))
	case err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.ContainsAny(o.GetIssuer(), "?#"):
		return errtext.Invalidf("issuer %s: use an https URL without a query, such as https://login.example.com", text.Quote(o.GetIssuer()))
	case len(o.GetCa()) > MaxCA || len(o.GetCa()) > 0 && !x509.NewCertPool().AppendCertsFromPEM(o.GetCa()):
		return errtext.Invalidf("provider CA: use certificates in PEM format, at most %d KiB", MaxCA>>10)
	case strings.Contains(string(o.GetCa()), "PRIVATE KEY"):
		return errtext.Invalidf("provider CA: it contains a private key, and this setting is public: use only the certificates")
	case TTL(o) < minTTL || TTL(o) > maxTTL:
		return errtext.Invalidf("login ttl %s: use 1m to %dh", TTL(o), maxTTL/time.Hour)
	case o.GetClientSecret() != "" && checkText("client secret", o.GetClientSecret()) != nil:
		return errtext.Invalidf("client secret: use one line of at most %d bytes", maxText)
	}
	return cmp.Or(
		checkText("issuer", o.GetIssuer()), checkText("client id", o.GetClientId()),
		checkText("username claim", UsernameClaim(o)), checkText("groups claim", GroupsClaim(o)),
		validateScopes(o.GetScopes()), validateGroups(o.GetGroups()),
	)
}

func validateScopes(scopes []string) error {
	if len(scopes) > maxScopes {
		return errtext.Invalidf("%d scopes: at most %d are allowed", len(scopes), maxScopes)
	}
	for _, scope := range scopes {
		if strings.Contains(scope, " ") {
			return errtext.Invalidf("scope %s: specify each scope separately", text.Quote(scope))
		}
		if err := checkText("scope", scope); err != nil {
			return err
		}
	}
	return nil
}

func validateGroups(groups []*clusterpb.GroupGrant) error {
	if len(groups) > maxGroups {
		return errtext.Invalidf("groups would have %d roles: at most %d are allowed", len(groups), maxGroups)
	}
	for _, g := range groups {
		if err := cmp.Or(checkText("group", g.GetGroup()), access.ValidateGrant(g.GetGrant())); err != nil {
			return err
		}
	}
	return nil
}

func checkText(field, s string) error {
	if s == "" || len(s) > maxText {
		return errtext.Invalidf("%s %s: use 1 to %d bytes", field, text.Quote(s), maxText)
	}
	return text.CheckLine(field, s)
}
