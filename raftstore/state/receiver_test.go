package state_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// TestReceiverQueue repeats each change, as a leader does after an unknown outcome.
func TestReceiverQueue(t *testing.T) {
	const version = 2 // the index of the second entry
	create := func(name string) *raftpb.Change {
		return state.CreateReceiver(&clusterpb.ReceiverSpec{Name: name}, "https://example.com")
	}
	start := func(id string, s clusterpb.Finding_Severity) *raftpb.Change {
		return state.QueueNotifications("ops", &clusterpb.Notification{FindingId: id, Finding: &clusterpb.Finding{Severity: s}})
	}
	warn := start("a", clusterpb.Finding_SEVERITY_WARNING)
	end := state.QueueNotifications("ops", &clusterpb.Notification{FindingId: "a", EndedAt: timestamppb.New(storetest.Start())})
	sent := state.RecordDelivery(&raftpb.RecordDelivery{Receiver: "ops", Version: version, Delivered: 1})
	failed := state.RecordDelivery(&raftpb.RecordDelivery{Receiver: "ops", Version: version, Delivered: 3, Err: "down", RetryAfter: durationpb.New(time.Minute)})
	s := restoreGolden(t, "receiver", commands([][]*raftpb.Change{
		{cluster(), create("old")},
		{create("ops"), state.DeleteReceiver("old")},
		{warn, warn, start("a", clusterpb.Finding_SEVERITY_ERROR), warn},
		{end, end, start("b", clusterpb.Finding_SEVERITY_ERROR)},
		{sent, sent, state.RecordDelivery(&raftpb.RecordDelivery{Receiver: "ops", Version: version - 1, Delivered: 4})},
		{failed, failed},
	}))
	s = storetest.ApplyAt(t, s, s.Time.Add(-time.Hour), state.SetClock())
	all := slices.Collect(state.Receivers(s))
	r := all[0]
	if len(all) != 1 || len(r.GetQueue()) != 3 || len(r.GetOpen()) != 1 || r.GetStatus().GetFailures() != 2 || r.GetStatus().GetRetryAt().AsTime().Sub(s.Time) != time.Minute {
		t.Errorf("the receivers are %v", all)
	}
}
