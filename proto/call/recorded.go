package call

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// recordedKey is the trailer by which the leader tells the node where a call came in that
// the call is in the raft log, and thereby in the audit log of every manager.
const recordedKey = "muster-recorded"

// SetRecorded says so of the call that ctx serves.
func SetRecorded(ctx context.Context) {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(recordedKey, "true")) // at worst the call is recorded twice
}

// RecordedStream is a call that is handed on, and learns whether the leader called [SetRecorded].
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

// Recorded is valid once the call has ended.
func (s *RecordedStream) Recorded() bool { return s.recorded.Load() }
