package call

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// staleKey is the metadata key with which a caller accepts a stale response.
const staleKey = "muster-stale"

// AcceptStale returns a context whose calls of [Rule.Stale] methods are served by the receiving manager, even
// if there is no quorum. Other methods ignore it.
func AcceptStale(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, staleKey, "true")
}

// MayBeStale reports whether both the caller and the method of the call that ctx serves allow a
// stale response.
func MayBeStale(ctx context.Context) bool {
	if asked := metadata.ValueFromIncomingContext(ctx, staleKey); len(asked) == 0 || asked[0] != "true" {
		return false
	}
	method, _ := grpc.Method(ctx)
	rule, _ := Lookup(method)
	return rule.Stale
}
