package call

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/id"
)

const (
	// RequestIDKey is the metadata key of the request ID, which makes a retried write idempotent.
	// Forwarded calls keep it.
	RequestIDKey = "muster-request-id"
	// maxRequestID limits the length of an ID, because it is stored in the replicated state.
	maxRequestID = 128
)

// WithRequestID returns a context whose outgoing calls carry a request ID. All calls made with it
// count as retries of one request.
func WithRequestID(ctx context.Context, requestID string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, RequestIDKey, requestID)
}

// RequestOf identifies the method, content and caller of the call that a handler serves. A request ID is valid only
// for that combination. Local callers count as the same caller on every node, because the CLI retries on another
// node when the first node does not respond.
func RequestOf(ctx context.Context) string {
	method, _ := grpc.Method(ctx)
	content, _ := ctx.Value(contentKey{}).(string)
	return method + content + " by " + From(ctx).String()
}

type contentKey struct{}

// NewContent returns a context with a digest of the request m, which RequestOf uses to distinguish
// requests. A call without a request ID is not deduplicated and gets no digest.
func NewContent(ctx context.Context, m proto.Message) context.Context {
	md, _ := metadata.FromIncomingContext(ctx)
	if len(md.Get(RequestIDKey)) == 0 {
		return ctx
	}
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return ctx // unreachable: the message was just unmarshaled
	}
	sum := sha256.Sum256(raw)
	return context.WithValue(ctx, contentKey{}, " "+hex.EncodeToString(sum[:8]))
}

// RequestID returns the request ID of the call that a handler serves. If the caller sent no valid ID, it
// generates one. A valid ID is 1 to 128 bytes of UTF-8.
func RequestID(ctx context.Context) string {
	if HasRequestID(ctx) {
		return metadata.ValueFromIncomingContext(ctx, RequestIDKey)[0]
	}
	return id.New()
}

// HasRequestID reports whether the caller supplied the [RequestID].
func HasRequestID(ctx context.Context) bool {
	ids := metadata.ValueFromIncomingContext(ctx, RequestIDKey)
	return len(ids) > 0 && ids[0] != "" && len(ids[0]) <= maxRequestID && utf8.ValidString(ids[0])
}
