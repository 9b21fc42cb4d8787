package findings

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/health"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// A survey is repeated on demand after surveyPeriod. It is used until maxAge, which exceeds common scrape intervals.
	surveyPeriod, maxAge = 5 * time.Second, 90 * time.Second
	// quickWait is how long a quick list waits for a survey.
	quickWait = 300 * time.Millisecond
	// outagePeriod is how often a down node is examined, and maxExamined is the number of such nodes per survey.
	outagePeriod, maxExamined = 30 * time.Second, 16
)

// survey is the evidence that is not in the state. It is immutable. The zero value has no evidence.
type survey struct {
	started time.Time
	health  *quorumpb.GetHealthResponse
	// outages has an entry for each node that was down or silent.
	outages map[outageID]outage
	// clocks has an entry for each connected worker, by ID.
	clocks map[string]clockCheck
	routes measurement
	// refusals has an entry for each service with closed ports, by ID.
	refusals map[string]refusal
	// own is the result of Server.Own.
	own []*clusterpb.Finding
}

// outageID identifies one period in which a node is down.
type outageID struct {
	node  string
	since int64
}

func outageOf(n *clusterpb.Node) outageID {
	return outageID{n.GetId(), n.GetStatus().GetSince().AsTime().UnixNano()}
}

// outage is the result of examining a down node. It is the zero value until the node's turn.
type outage struct {
	examined time.Time
	report   judge.Report
}

// Run performs the surveys that quick lists request, until ctx is done.
func (s *Server) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.wake:
		}
		_, _ = s.runSurvey(ctx) // it fails only while this manager has no state; the next list retries
		s.mu.Lock()
		close(s.surveyed)
		s.surveyed = nil
		s.mu.Unlock()
	}
}

// recentSurvey returns the latest survey. If a new one is due, it requests that survey and waits briefly.
func (s *Server) recentSurvey(ctx context.Context) *survey { return s.surveyWithin(ctx, surveyPeriod) }

// surveyWithin is like recentSurvey, for a caller that needs a new survey only after period.
func (s *Server) surveyWithin(ctx context.Context, period time.Duration) *survey {
	s.mu.Lock()
	if s.surveyed == nil && time.Since(s.survey.started) >= period {
		s.surveyed = make(chan struct{})
		s.wake.Notify()
	}
	surveyed := s.surveyed
	s.mu.Unlock()
	if surveyed != nil {
		select {
		case <-surveyed:
		case <-ctx.Done():
		case <-time.After(quickWait):
		}
	}
	if v := s.latestSurvey(); time.Since(v.started) < maxAge {
		return v
	}
	return &survey{}
}

func (s *Server) latestSurvey() *survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.survey
}

// runSurvey queries the managers, the down nodes, some workers and the proxies.
func (s *Server) runSurvey(ctx context.Context) (_ *survey, err error) {
	v := &survey{started: time.Now()}
	if s.nodes == nil {
		return nil, errdefs.ErrNotImplemented.WithMessage("this manager is not configured to query nodes")
	}
	if s.Own != nil {
		v.own = s.Own()
	}
	var wg sync.WaitGroup
	wg.Go(func() { v.outages = s.examineOutages(ctx) })
	wg.Go(func() { v.routes = s.measureRoutes(ctx) })
	wg.Go(func() { v.refusals = s.measureRefusals(ctx) })
	checker := &health.Server{Survey: func(ctx context.Context) (*state.State, judge.Evidence, error) {
		st, e, err := s.nodes.Survey(ctx)
		v.clocks = s.checkClocks(ctx, e)
		s.catchUp(ctx, e)
		return st, e, err
	}}
	v.health, err = checker.GetHealth(ctx, &quorumpb.GetHealthRequest{})
	wg.Wait()
	if err := cmp.Or(err, ctx.Err()); err != nil { // after a cancellation, every node looks unreachable
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !v.started.Before(s.survey.started) {
		s.survey = v
	}
	return v, nil
}

func (s *Server) examineOutages(ctx context.Context) map[outageID]outage {
	last := s.latestSurvey()
	known, outages := last.outages, make(map[outageID]outage)
	var due []outageID
	for n := range s.state().Nodes() {
		if !lifecycle.Down(n) && !last.clocks[n.GetId()].silent {
			continue
		}
		id := outageOf(n)
		outages[id] = known[id]
		if time.Since(known[id].examined) >= outagePeriod {
			due = append(due, id)
		}
	}
	slices.SortFunc(due, func(a, b outageID) int { return known[a].examined.Compare(known[b].examined) })
	due = due[:min(len(due), maxExamined)]
	var nodeIDs []string
	for _, id := range due {
		nodeIDs = append(nodeIDs, id.node)
	}
	reports := s.nodes.Examine(ctx, nodeIDs)
	for _, id := range due {
		outages[id] = outage{time.Now(), reports[id.node]}
	}
	return outages
}

// catchUp waits briefly for the leader's state, so that a follower's list reflects the silence that a user has just set.
func (s *Server) catchUp(ctx context.Context, e judge.Evidence) {
	const timeout, step = 250 * time.Millisecond, 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, r := range e.Reports {
		for s.state().Index < r.Answer.GetLeaderIndex() && ctx.Err() == nil {
			wait.Sleep(ctx, step)
		}
	}
}
