package state

import (
	"encoding/binary"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	raftpb "github.com/muster/muster/proto/raft/v1"
)

// A request is retained while it is among the newest keepRequests requests. It is also retained for at least
// keepRequestsFor, which is longer than any client keeps retrying.
const (
	keepRequests    = 4096
	keepRequestsFor = 10 * time.Minute
)

const requestByIndex = 0

func requestKind() *kind[*raftpb.AppliedRequest] {
	return &kind[*raftpb.AppliedRequest]{
		name: "request",
		key:  (*raftpb.AppliedRequest).GetRequestId,
		indexes: []func(*raftpb.AppliedRequest) []string{
			requestByIndex: func(r *raftpb.AppliedRequest) []string { return []string{appliedOrder(r)} },
		},
		item: func(r *raftpb.AppliedRequest) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Request{Request: r}}
		},
		object:    (*raftpb.SnapshotItem).GetRequest,
		unwatched: true,
		shiftTimes: func(old *raftpb.AppliedRequest, by time.Duration) *raftpb.AppliedRequest {
			r := shallow(old)
			shiftBack(by, &r.At)
			return r
		},
	}
}

// appliedOrder returns a key that sorts requests by log index. The key is hexadecimal so that it
// contains no zero byte.
func appliedOrder(r *raftpb.AppliedRequest) string {
	const digits = "0123456789abcdef"
	var raw [8]byte
	binary.BigEndian.PutUint64(raw[:], r.GetIndex())
	text := make([]byte, 0, 16)
	for _, b := range raw {
		text = append(text, digits[b>>4], digits[b&15])
	}
	return string(text)
}

// Request identifies a user's request and makes it idempotent.
type Request struct {
	// ID is the same for all retries. It is empty for the cluster's own changes.
	ID string
	// The Of field identifies the operation and its caller. A request that has the same ID but
	// differs in this field is not a retry, and is rejected.
	Of string
}

// Applied returns the outcome of the user's request with that ID. An ID expires once there are 4096 newer
// requests and at least 10 minutes have passed.
func (s *State) Applied(requestID string) (*raftpb.AppliedRequest, bool) {
	if requestID == "" {
		return nil, false
	}
	return objectsOf(s).requests.get(requestID)
}

// recordRequest stores the outcome for retries of the request, and deletes requests that are too old to
// be retried.
func (tx *tx) recordRequest(r Request, out Outcome) {
	c, text := split(out.Err)
	set(tx, &tx.requests, &raftpb.AppliedRequest{
		RequestId: r.ID,
		Of:        r.Of,
		At:        timestamppb.New(tx.now),
		Index:     tx.index,
		ErrorKind: string(c),
		Error:     text,
		ObjectId:  out.ObjectID,
	})
	// Each command deletes only a few requests, to spread the cost.
	for range 2 {
		oldest, ok := tx.requests.first(requestByIndex)
		if !ok || tx.requests.len() <= keepRequests || tx.now.Sub(oldest.GetAt().AsTime()) < keepRequestsFor {
			return
		}
		remove(tx, &tx.requests, oldest)
	}
}

// AppliedError returns the error that the request failed with, or nil if it succeeded. The second argument is the
// retry's Request.Of. If that argument differs from the value in the original request, the result is
// ErrInvalidArgument.
func AppliedError(r *raftpb.AppliedRequest, of string) error {
	if r.GetOf() != of {
		return reject(invalid, "request id %q was used already, for another request: use a new one for each", r.GetRequestId())
	}
	if r.GetErrorKind() == "" {
		return nil
	}
	return join(cause(r.GetErrorKind()), r.GetError())
}
