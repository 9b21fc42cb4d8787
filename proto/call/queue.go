package call

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// mayQueueKey is the metadata key that [AcceptQueuing] sets. A request field would not work, because older nodes reject
// unknown fields.
const mayQueueKey = "muster-may-queue"

// AcceptQueuing allows a busy node to delay a transfer. The node sends empty messages until the transfer starts.
func AcceptQueuing(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, mayQueueKey, "true")
}

// MayQueue reports whether the caller used [AcceptQueuing].
func MayQueue(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, mayQueueKey)) > 0
}
