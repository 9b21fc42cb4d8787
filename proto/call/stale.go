package call

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// staleKey is the metadata key with which a caller accepts a stale response.
const staleKey = "muster-stale"

// AcceptStale returns a context whose calls of [Rule.Stale] methods are served by the receiving manager, even if
// there is no quorum. Other methods ignore this setting.
func AcceptStale(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, staleKey, "true")
}

// MayBeStale reports whether the call that ctx serves may get a stale response. Both the caller and the method must
// allow that.
func MayBeStale(ctx context.Context) bool {
	if values := metadata.ValueFromIncomingContext(ctx, staleKey); len(values) == 0 || values[0] != "true" {
		return false
	}
	method, _ := grpc.Method(ctx)
	rule, _ := Lookup(method)
	return rule.Stale
}
