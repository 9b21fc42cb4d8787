package call

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// targetKey is the metadata key of the node that must serve a call.
const targetKey = "muster-target"

// To returns a context whose calls of [Rule.Target] methods are served by the node with that full ID. Other methods
// ignore this setting.
func To(ctx context.Context, nodeID string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, targetKey, nodeID)
}

// Target returns the node ID from the caller's last use of [To], or "".
func Target(ctx context.Context) (nodeID string) {
	if named := metadata.ValueFromIncomingContext(ctx, targetKey); len(named) > 0 {
		return named[len(named)-1]
	}
	return ""
}
