package node

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/rehearsal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/volumes"
)

// rehearsalStart returns nil unless the member's cluster is a rehearsal. m may be nil.
func (m *member) rehearsalStart() *timestamppb.Timestamp {
	if m == nil {
		return nil
	}
	settings, _ := m.gossip.last()
	return settings.GetRehearsalStartedAt()
}

func (m *member) belongsToRehearsal(v *clusterpb.NodeVolume) bool {
	start := m.rehearsalStart()
	return start != nil && rehearsal.Owns(v, start.AsTime())
}

// endRehearsal deletes the volumes of a rehearsal whose tasks were removed from the node.
func (m *member) endRehearsal() error {
	if start := m.rehearsalStart(); start != nil {
		return volumes.Local{Store: m.machine.Volumes}.DiscardSince(start.AsTime())
	}
	return nil
}
