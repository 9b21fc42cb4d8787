package call

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"
)

// The metadata keys of the user that a caller on the local socket acts for, and of its address.
const userKey, userAddrKey = "muster-user", "muster-user-addr"

var userName = regexp.MustCompile(`^[[:print:]]+$`)

// maxUser bounds the name of a user, in bytes.
const maxUser = 100

// AsUser returns a context whose calls over the local socket are recorded as those of a
// user at addr whom the caller has authenticated. It changes nothing about what they may do.
func AsUser(ctx context.Context, name, addr string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, userKey, name, userAddrKey, addr)
}

// UserAddr returns the IP address and port that the caller gave with [AsUser], or "". Only
// a Local caller may be believed.
func UserAddr(ctx context.Context) string {
	for _, addr := range metadata.ValueFromIncomingContext(ctx, userAddrKey) {
		if parsed, err := netip.ParseAddrPort(addr); err == nil {
			return netip.AddrPortFrom(parsed.Addr().WithZone(""), parsed.Port()).String()
		}
	}
	return ""
}

// User returns the name that the caller gave with [AsUser], or "". Only a Local caller
// may be believed. The error is an InvalidArgument.
func User(ctx context.Context) (string, error) {
	names := metadata.ValueFromIncomingContext(ctx, userKey)
	if len(names) == 0 {
		return "", nil
	}
	if len(names) > 1 || len(names[0]) > maxUser || !userName.MatchString(names[0]) {
		return "", fmt.Errorf("a call may name one user, in at most %d printable ASCII characters: %w", maxUser, errdefs.ErrInvalidArgument)
	}
	return names[0], nil
}

// personKey is the metadata key of the credential that a caller on the local socket acts with.
const personKey = "muster-person"

// AsPerson returns a context whose calls over the local socket give up root's rights for
// those of a credential, which a client at addr has proven to the caller. Anywhere but on
// the local socket it has no effect.
func AsPerson(ctx context.Context, credentialID, addr string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, personKey, credentialID+" "+addr)
}

// ActingCredential returns the id that ctx was given by [AsPerson], or "" if its calls have
// root's rights.
func ActingCredential(ctx context.Context) string {
	md, _ := metadata.FromOutgoingContext(ctx)
	values := md.Get(personKey)
	if len(values) == 0 {
		return ""
	}
	credentialID, _, _ := strings.Cut(values[0], " ")
	return credentialID
}

// PersonOf returns who the caller named with [AsPerson]. Only a Local caller may be believed.
func PersonOf(ctx context.Context) (p Principal, named bool) {
	values := metadata.ValueFromIncomingContext(ctx, personKey)
	if len(values) == 0 {
		return Principal{}, false
	}
	credentialID, addr, _ := strings.Cut(values[0], " ")
	return Principal{Kind: Person, CredentialID: credentialID, Addr: addr}, true
}
