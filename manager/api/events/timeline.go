package events

import (
	"context"
	"time"

	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/timeline"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// GetTimeline returns the history of the cluster, a stack, a service or a node.
func (s *Server) GetTimeline(ctx context.Context, r *eventspb.GetTimelineRequest) (*eventspb.GetTimelineResponse, error) {
	if err := checkPeriod(r.GetSince(), r.GetUntil()); err != nil {
		return nil, err
	}
	st, saved := s.Store.State(), s.Milestones.Saved()
	return timeline.Reader{State: st, Record: saved, Access: authz.HistoryOf(ctx, st, saved), Now: time.Now()}.Read(r)
}
