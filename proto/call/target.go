package call

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// targetKey is the metadata key of the node that is to answer a call.
const targetKey = "muster-target"

// To returns a context whose calls of [Rule.Target] methods are answered by the
// node with that id, which is a full one. Other methods take no notice of it.
func To(ctx context.Context, nodeID string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, targetKey, nodeID)
}

// Target returns the node that the caller named last with [To], or "".
func Target(ctx context.Context) (nodeID string) {
	if named := metadata.ValueFromIncomingContext(ctx, targetKey); len(named) > 0 {
		return named[len(named)-1]
	}
	return ""
}
