package state

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Nodes compare an address's allocation time with the last contact of a peer that has no session. The peer's tables may
// still list a previous owner of the address.

// allocationTime returns the time to record for an address that the transaction allocates, or nil.
func (tx *tx) allocationTime() *timestamppb.Timestamp {
	if !feature.StaleNodes.In(tx.cluster.one()) {
		return nil
	}
	return tx.stamp
}

// withStaleSince returns a node's next status with the start of the node's absence, if the node has no session.
func (tx *tx) withStaleSince(old, next *clusterpb.NodeStatus) *clusterpb.NodeStatus {
	isStale := next.GetState() == clusterpb.NodeStatus_STATE_DOWN || next.GetState() == clusterpb.NodeStatus_STATE_DISCONNECTED
	if !isStale || !feature.StaleNodes.In(tx.cluster.one()) {
		return next
	}
	next = shallow(next)
	next.StaleSince = cmp.Or(old.GetStaleSince(), timestamppb.New(next.GetSince().AsTime().Add(-next.GetSilence().AsDuration())))
	return next
}

func shiftAllocations(old []*clusterpb.Attachment, by time.Duration) (shifted []*clusterpb.Attachment) {
	for _, a := range old {
		shifted = append(shifted, shiftAllocation(a, by))
	}
	return shifted
}

func shiftAllocation(old *clusterpb.Attachment, by time.Duration) *clusterpb.Attachment {
	if old.GetAllocatedAt() == nil {
		return old
	}
	a := shallow(old)
	shiftBack(by, &a.AllocatedAt)
	return a
}

func shiftEndpoints(old []*clusterpb.NodeEndpoint, by time.Duration) (shifted []*clusterpb.NodeEndpoint) {
	for _, e := range old {
		e = shallow(e)
		shiftBack(by, &e.AllocatedAt)
		shifted = append(shifted, e)
	}
	return shifted
}
