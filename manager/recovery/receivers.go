package recovery

import (
	"maps"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// planReceivers removes the receivers of an isolated copy, which would raise false alarms, and whose heartbeats would hide
// an outage of the original. Other recoveries repeat the open findings, because the lost log entries may have ended them.
func (p *planner) planReceivers() {
	for r := range state.Receivers(p.state) {
		switch name := r.GetSpec().GetName(); {
		case p.Isolated:
			p.add(state.DeleteReceiver(name))
		case len(r.GetOpen()) > 0 && feature.Silences.In(p.state.Cluster()):
			p.add(state.QueueNotifications(name, repetitions(r)...))
		}
	}
}

// repetitions marks a receiver's open findings as a silence does. The leader then sends each start again if the finding
// is present, and otherwise its end.
func repetitions(r *clusterpb.Receiver) (marks []*clusterpb.Notification) {
	for _, id := range slices.Sorted(maps.Keys(r.GetOpen())) {
		marks = append(marks, &clusterpb.Notification{FindingId: id, Finding: &clusterpb.Finding{Silence: new(clusterpb.Silence)}})
	}
	return marks
}
