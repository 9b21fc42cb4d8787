package events

import (
	"context"
	"fmt"
	"strconv"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/audit"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// ReportEvents records a node's events about its own tasks, the calls that it handled, and why its daemon halted. Any
// other event is counted as dropped and does not fail the call, because an error would lose the rest of the report.
func (s *Server) ReportEvents(ctx context.Context, r *eventspb.ReportEventsRequest) (*eventspb.ReportEventsResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, err
	}
	if n := len(r.GetNotes()); n > event.MaxNotes {
		return nil, fmt.Errorf("%d events: at most %d are allowed: %w", n, event.MaxNotes, errdefs.ErrInvalidArgument)
	}
	bucket := nodeID
	if len(r.GetNotes()) > 0 && r.GetNotes()[0].GetType() == event.Audit {
		bucket += "/audit" // separate limits, so audit records and events do not delay each other
	}
	if !s.limits.allow(bucket, len(r.GetNotes())) {
		return nil, fmt.Errorf("node %s reports more than %d events a second: %w", nodeID, notesPerSecond, errdefs.ErrResourceExhausted)
	}
	request := state.Request{ID: call.RequestID(ctx), Of: call.RequestOf(ctx)}
	if _, err := s.Store.ProposeRequest(ctx, request, changesForReport(s.Store.State(), nodeID, r)...); err != nil {
		return nil, err
	}
	return &eventspb.ReportEventsResponse{}, nil
}

// mayHaltFor reports whether an event action is a valid reason for the daemon of node n to halt.
func mayHaltFor(n *clusterpb.Node, action string) bool {
	return action == event.Copied || action == event.Diverged && n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER
}

// changesForReport returns the changes for a report. It copies only the fields that a node may set,
// so a node cannot impersonate a component of the leader.
func changesForReport(st *state.State, nodeID string, r *eventspb.ReportEventsRequest) (changes []*raftpb.Change) {
	node, _ := st.Node(nodeID)
	dropped := uint64(r.GetDropped())
	for _, n := range r.GetNotes() {
		if n.GetType() == event.Node && mayHaltFor(node, n.GetAction()) {
			note := &eventspb.Note{Type: event.Node, Id: nodeID, Action: n.GetAction(), Reason: n.GetReason()}
			event.BoundNote(note)
			changes = append(changes, state.Note(note))
			continue
		}
		if record := audit.FromNote(n); record != nil {
			changes = append(changes, state.Note(audit.ToNote(record)))
			continue
		}
		t, exists := st.Task(n.GetId())
		if n.GetType() != event.Task || !event.Reportable(n.GetAction()) || exists && t.GetNodeId() != nodeID {
			dropped++
			continue
		}
		note := &eventspb.Note{
			Type: event.Task, Id: n.GetId(), Action: n.GetAction(), Reason: n.GetReason(), Attributes: n.GetAttributes(),
			Origin: &eventspb.Origin{User: n.GetOrigin().GetUser(), NodeId: n.GetOrigin().GetNodeId()},
		}
		if !exists { // the task was deleted meanwhile: attribute the event to the node
			note.Type, note.Id, note.Reason = event.Node, nodeID, "in task "+id.Short(n.GetId())+", which no longer exists"
		}
		event.BoundNote(note)
		changes = append(changes, state.Note(note))
	}
	if dropped > 0 {
		changes = append(changes, state.Note(&eventspb.Note{
			Type: event.Node, Id: nodeID, Action: event.Drop, Attributes: map[string]string{"count": strconv.FormatUint(dropped, 10)},
			Reason: "events of this node were not recorded: its queue was full, or it is not allowed to report them",
		}))
	}
	return changes
}
