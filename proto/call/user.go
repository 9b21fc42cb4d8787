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

// The metadata keys for the name and address of the user that a caller on the local socket acts for.
const userKey, userAddrKey = "muster-user", "muster-user-addr"

var userName = regexp.MustCompile(`^[[:print:]]+$`)

// maxUser limits a user name, in bytes.
const maxUser = 100

// AsUser returns a context whose calls over the local socket are attributed to the named user at addr.
// The caller must have authenticated that user. AsUser does not affect authorization.
func AsUser(ctx context.Context, name, addr string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, userKey, name, userAddrKey, addr)
}

// UserAddr returns the IP address and port that the caller set with [AsUser], or "". Trust it only
// from a Local caller.
func UserAddr(ctx context.Context) string {
	for _, addr := range metadata.ValueFromIncomingContext(ctx, userAddrKey) {
		if parsed, err := netip.ParseAddrPort(addr); err == nil {
			return netip.AddrPortFrom(parsed.Addr().WithZone(""), parsed.Port()).String()
		}
	}
	return ""
}

// User returns the name that the caller set with [AsUser], or "". Trust it only from a Local
// caller. The error is an InvalidArgument.
func User(ctx context.Context) (string, error) {
	names := metadata.ValueFromIncomingContext(ctx, userKey)
	if len(names) == 0 {
		return "", nil
	}
	if len(names) > 1 || len(names[0]) > maxUser || !userName.MatchString(names[0]) {
		return "", fmt.Errorf("a request may specify only one user, of at most %d printable ASCII characters: %w", maxUser, errdefs.ErrInvalidArgument)
	}
	return names[0], nil
}

// personKey is the metadata key of the credential that a caller on the local socket acts with.
const personKey = "muster-person"

// AsPerson returns a context whose calls over the local socket use the permissions of a credential instead of
// root's. The caller must have verified that the client at addr holds the credential. AsPerson has no effect
// on calls over other connections.
func AsPerson(ctx context.Context, credentialID, addr string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, personKey, credentialID+" "+addr)
}

// ActingCredential returns the credential ID that [AsPerson] set in ctx. It returns "" if the calls made
// with ctx have root's permissions.
func ActingCredential(ctx context.Context) string {
	md, _ := metadata.FromOutgoingContext(ctx)
	values := md.Get(personKey)
	if len(values) == 0 {
		return ""
	}
	credentialID, _, _ := strings.Cut(values[0], " ")
	return credentialID
}

// PersonOf returns the principal that the caller set with [AsPerson]. Trust it only from a Local
// caller.
func PersonOf(ctx context.Context) (p Principal, named bool) {
	values := metadata.ValueFromIncomingContext(ctx, personKey)
	if len(values) == 0 {
		return Principal{}, false
	}
	credentialID, addr, _ := strings.Cut(values[0], " ")
	return Principal{Kind: Person, CredentialID: credentialID, Addr: addr}, true
}
