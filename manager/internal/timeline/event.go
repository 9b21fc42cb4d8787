package timeline

import (
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/record"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/journal/milestone"
	"github.com/muster/muster/raftstore/state"
)

// startEvent returns the event for the start of a finding. It has the labels of the subject, or of the route's owner,
// which decide who may read it after that object is gone.
func startEvent(st *state.State, f *clusterpb.Finding, at time.Time) *eventspb.Event {
	e, id := record.Start(f, at), f.GetSubject().GetId()
	switch f.GetSubject().GetKind() {
	case clusterpb.FindingSubject_KIND_NODE:
		e.NodeId = id
	case clusterpb.FindingSubject_KIND_SERVICE:
		e.ServiceId, e.ServiceName = id, f.GetSubject().GetName()
		if _, isOnNode := st.Node(f.GetKey()); isOnNode {
			e.NodeId = f.GetKey()
		}
	case clusterpb.FindingSubject_KIND_ROUTE:
		if routes := milestone.RoutesOf(st, f); len(routes) > 0 {
			id, e.Labels = routes[0].GetOwnerId(), map[string]string{stack.Label: routes[0].GetStack()}
		}
	case clusterpb.FindingSubject_KIND_VOLUME:
		e.Labels, id = milestone.VolumeLabels(st, id), ""
	default:
	}
	if svc, ok := st.Service(id); ok {
		e.ServiceId, e.ServiceName, e.Labels = id, svc.GetSpec().GetName(), svc.GetSpec().GetLabels()
	}
	// The cause quotes the output of a service that the readers of the volume may not be allowed to read.
	if cause := finding.CauseOf(f.GetCode()); cause == whypb.Cause_CAUSE_BACKUP_TEST_FAILED || cause == whypb.Cause_CAUSE_BACKUP_TEST_BLOCKED {
		e.Reason = "for the latest results, run: muster volume inspect --pretty " + f.GetSubject().GetName()
	}
	event.Bound(e)
	return e
}
