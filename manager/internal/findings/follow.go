package findings

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	// While nothing changes, the list and the traffic of the routes are read after restPeriod, and the other evidence
	// of a survey after restSurveyPeriod. The first is shorter than the window of the proxies, the second than maxAge.
	restPeriod, restSurveyPeriod = 15 * time.Second, time.Minute
	// settleTime is how long surveys stay frequent after a change of the nodes or of their findings. It exceeds warmUp.
	settleTime = 30 * time.Second
)

// Follow calls handle with the current findings until ctx is done. Unlike repeated calls of [Watcher.Poll], it costs
// almost nothing in an idle cluster. If handle reports pending work, the next call follows within seconds.
func (w *Watcher) Follow(ctx context.Context, handle func(Snapshot) (isPending bool)) {
	var (
		last      list
		health    []string
		isPending bool
	)
	for changedAt := w.created; wait.Sleep(ctx, wait.UntilTick(surveyPeriod)); {
		var v *survey
		switch {
		case time.Since(changedAt) < settleTime:
			v = w.server.recentSurvey(ctx)
		case isPending || w.server.state() != last.state || time.Since(last.at) >= restPeriod:
			v = w.server.withRecentTraffic(ctx, w.server.surveyWithin(ctx, restSurveyPeriod))
		default:
			continue
		}
		last = w.server.list(v)
		if current := last.nodeHealth(); !slices.Equal(current, health) {
			health, changedAt = current, time.Now()
		}
		isPending = handle(w.snapshot(last))
	}
}

// nodeHealth returns a value that changes with the states of the nodes, and with the findings of the nodes and the cluster.
func (l list) nodeHealth() (facts []string) {
	for n := range l.state.Nodes() {
		facts = append(facts, n.GetId()+n.GetStatus().GetState().String()+n.GetStatus().GetInstance())
	}
	for _, f := range l.derived {
		if kind := f.GetSubject().GetKind(); kind == clusterpb.FindingSubject_KIND_NODE || kind == clusterpb.FindingSubject_KIND_CLUSTER {
			facts = append(facts, finding.ID(f))
		}
	}
	slices.Sort(facts)
	return facts
}

// withRecentTraffic returns a survey whose measurement of the routes is at most restPeriod old. That needs no new
// connections, unlike the rest of a survey.
func (s *Server) withRecentTraffic(ctx context.Context, v *survey) *survey {
	if time.Since(v.routes.at) < restPeriod || !routetraffic.HasRoutes(s.state()) {
		return v
	}
	renewed := *v
	renewed.routes = s.measureRoutes(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.survey != v || ctx.Err() != nil {
		return v
	}
	s.survey = &renewed
	return s.survey
}
