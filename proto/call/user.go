package call

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/internal/lazyregexp"
)

// These metadata keys carry a user's name and address when a caller on the local socket acts on behalf of that user.
const userKey, userAddrKey = "muster-user", "muster-user-addr"

var userName = lazyregexp.New(`^[[:print:]]+$`)

// maxUser limits a user name, in bytes.
const maxUser = 100

// AsUser returns a context whose calls over the local socket are attributed to the named user at addr.
// The caller must have authenticated that user. AsUser does not affect authorization.
func AsUser(ctx context.Context, name, addr string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, userKey, name, userAddrKey, addr)
}

// UserAddr returns the IP address and port that the caller set with [AsUser], or "". Trust the result only if the
// caller is Local.
func UserAddr(ctx context.Context) string {
	for _, addr := range metadata.ValueFromIncomingContext(ctx, userAddrKey) {
		if parsed, err := netip.ParseAddrPort(addr); err == nil {
			return netip.AddrPortFrom(parsed.Addr().WithZone(""), parsed.Port()).String()
		}
	}
	return ""
}

// User returns the name that the caller set with [AsUser], or "". Trust the result only if the caller is Local. The
// error is an InvalidArgument.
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

// credentialKey is the metadata key that names a credential. A caller on the local socket sets it to use that credential's
// permissions.
const credentialKey = "muster-person"

// AsPerson returns a context whose calls over the local socket use the permissions of a credential instead of
// root's. The caller must have verified that the client at addr holds the credential. AsPerson has no effect
// on calls over other connections.
func AsPerson(ctx context.Context, credentialID, addr string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, credentialKey, credentialID+" "+addr)
}

// ActsAsPerson reports whether ctx comes from [AsPerson].
func ActsAsPerson(ctx context.Context) bool {
	md, _ := metadata.FromOutgoingContext(ctx)
	return len(md.Get(credentialKey)) > 0
}

// ActingCredential returns the credential ID that [AsPerson] set in ctx. It returns "" if the calls made
// with ctx have root's permissions.
func ActingCredential(ctx context.Context) string {
	md, _ := metadata.FromOutgoingContext(ctx)
	values := md.Get(credentialKey)
	if len(values) == 0 {
		return ""
	}
	credentialID, _, _ := strings.Cut(values[0], " ")
	return credentialID
}

// PersonOf returns the principal that the caller set with [AsPerson]. Trust the result only if the caller is Local.
func PersonOf(ctx context.Context) (p Principal, named bool) {
	values := metadata.ValueFromIncomingContext(ctx, credentialKey)
	if len(values) == 0 {
		return Principal{}, false
	}
	credentialID, addr, _ := strings.Cut(values[0], " ")
	return Principal{Kind: Person, CredentialID: credentialID, Addr: addr}, true
}
