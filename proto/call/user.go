package call

import (
	"context"
	"fmt"
	"regexp"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"
)

// userKey is the metadata key of the user that a caller on the local socket acts for.
const userKey = "muster-user"

var userName = regexp.MustCompile(`^[[:print:]]+$`)

// maxUser bounds the name of a user, in bytes.
const maxUser = 100

// AsUser returns a context whose calls over the local socket are recorded as those of a
// user whom the caller has authenticated. It changes nothing about what they may do.
func AsUser(ctx context.Context, name string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, userKey, name)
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
