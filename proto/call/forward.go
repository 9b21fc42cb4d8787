package call

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/metadata"
)

// principalKey is the metadata key that carries the principal when one manager forwards a call to
// another. Its presence marks a forwarded call.
const principalKey = "muster-principal-bin"

// Forward returns the outgoing context for forwarding the call that ctx serves. It copies the
// metadata and replaces any principal in it with the verified caller.
func Forward(ctx context.Context) (context.Context, error) {
	encoded, err := From(ctx).encode()
	if err != nil {
		return nil, err
	}
	md, _ := metadata.FromIncomingContext(ctx)
	md = md.Copy()
	md.Set(principalKey, encoded)
	return metadata.NewOutgoingContext(ctx, md), nil
}

// IsForwarded reports whether a manager forwarded the call that ctx serves. Any caller can forge the
// metadata, so the result is reliable only after [Strip] has been applied.
func IsForwarded(ctx context.Context) bool {
	md, _ := metadata.FromIncomingContext(ctx)
	return len(md.Get(principalKey)) > 0
}

// Forwarded returns the original caller of a forwarded call. Use it only for calls from managers.
// InvalidArgument means that the metadata names no principal, or more than one.
func Forwarded(ctx context.Context) (Principal, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	values := md.Get(principalKey)
	if len(values) != 1 {
		return Principal{}, fmt.Errorf("forwarded request has %d principals, expected one: %w", len(values), errdefs.ErrInvalidArgument)
	}
	return decode(values[0])
}

// Strip returns ctx without any principal in its incoming metadata.
func Strip(ctx context.Context) context.Context {
	if !IsForwarded(ctx) {
		return ctx
	}
	md, _ := metadata.FromIncomingContext(ctx)
	md = md.Copy()
	md.Delete(principalKey)
	return metadata.NewIncomingContext(ctx, md)
}
