package findings

import (
	"context"
	"time"

	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/manager/internal/routetraffic"
	"github.com/muster/muster/raftstore/state"
)

// A measurement is reused for measureCost per node, up to maxMeasureAge. That limits the calls in a large cluster.
const measureCost, maxMeasureAge = 20 * time.Millisecond, 15 * time.Second

// measurement is the traffic of the routes at one time.
type measurement struct {
	at      time.Time
	traffic routetraffic.Traffic
}

// measureRoutes queries the proxies. A missing node needs no warning here, because it has its own finding.
func (s *Server) measureRoutes(ctx context.Context) measurement {
	st, last := s.state(), s.latestSurvey().routes
	if s.Proxies == nil || time.Since(last.at) < min(time.Duration(state.NodeCount(st))*measureCost, maxMeasureAge) {
		return last
	}
	m := measurement{at: time.Now()}
	m.traffic, _ = s.Proxies.Measure(ctx, st, routestats.RecentWindow)
	return m
}
