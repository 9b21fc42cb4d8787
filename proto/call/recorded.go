package call

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// recordedKey is the key of a gRPC trailer. The leader sends the trailer to the node that first received a call.
// The trailer means that the call is in the raft log, and therefore in the audit log of every manager.
const recordedKey = "muster-recorded"

// SetRecorded marks the call that ctx serves as recorded in the raft log.
func SetRecorded(ctx context.Context) {
	// Ignore the error. If the trailer is lost, the only harm is a duplicate audit record.
	_ = grpc.SetTrailer(ctx, metadata.Pairs(recordedKey, "true"))
}

// RecordedStream wraps a forwarded call and detects whether the leader called [SetRecorded].
type RecordedStream struct {
	grpc.ServerStream
	recorded atomic.Bool
}

// SetTrailer implements grpc.ServerStream.
func (s *RecordedStream) SetTrailer(md metadata.MD) {
	if len(md.Get(recordedKey)) > 0 {
		s.recorded.Store(true)
	}
	s.ServerStream.SetTrailer(md)
}

// Recorded reports whether the leader recorded the call. It is valid once the call has ended.
func (s *RecordedStream) Recorded() bool { return s.recorded.Load() }
