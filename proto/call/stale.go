package call

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// staleKey is the metadata key by which a caller accepts an answer that may be out of date.
const staleKey = "muster-stale"

// AcceptStale returns a context whose calls of [Rule.Stale] methods are answered by the
// manager that is asked, with or without a quorum. Other methods take no notice of it.
func AcceptStale(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, staleKey, "true")
}

// MayBeStale reports whether both the caller and the method of the call that ctx serves
// allow a stale answer.
func MayBeStale(ctx context.Context) bool {
	if asked := metadata.ValueFromIncomingContext(ctx, staleKey); len(asked) == 0 || asked[0] != "true" {
		return false
	}
	method, _ := grpc.Method(ctx)
	rule, _ := Lookup(method)
	return rule.Stale
}
