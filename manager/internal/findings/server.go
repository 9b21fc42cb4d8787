// Package findings assembles the cluster's list of findings, and serves its views. See DESIGN.md.
package findings

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/routetraffic"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Nodes collects evidence from nodes. The Manager of package why implements it.
type Nodes interface {
	// Survey returns this manager's state, and a report on each manager.
	Survey(ctx context.Context) (*state.State, judge.Evidence, error)
	// Examine returns a report on each node, by ID.
	Examine(ctx context.Context, nodeIDs []string) map[string]judge.Report
}

// Server implements FindingService and HealthService on a manager. It works only on demand.
type Server struct {
	whypb.UnimplementedFindingServiceServer
	quorumpb.UnimplementedHealthServiceServer

	// Proxies reaches the proxies of the nodes. If it is nil, the list has no failing routes.
	Proxies *routetraffic.Nodes
	// Own returns the findings of the manager's node, which cannot reach the state without a quorum. It may be nil.
	Own func() []*clusterpb.Finding

	state func() *state.State
	nodes Nodes
	wake  wait.Signal

	mu sync.Mutex
	// surveyed is closed when the requested background survey ends. It is nil if none is requested.
	surveyed chan struct{}
	survey   *survey

	listMu sync.Mutex
	last   list
}

// New returns a server. Quick lists need [Server.Run].
func New(current func() *state.State, nodes Nodes) *Server {
	return &Server{state: current, nodes: nodes, wake: wait.NewSignal(), survey: &survey{}}
}

// ListFindings returns the cluster's findings.
func (s *Server) ListFindings(ctx context.Context, r *whypb.ListFindingsRequest) (*whypb.ListFindingsResponse, error) {
	if r.GetQuick() {
		v := s.recentSurvey(ctx)
		return &whypb.ListFindingsResponse{Findings: s.list(v).findings, Incomplete: v.started.IsZero()}, nil
	}
	v, err := s.runSurvey(ctx)
	if err != nil {
		return nil, err
	}
	return &whypb.ListFindingsResponse{Findings: s.list(v).findings}, nil
}

// Quick returns the findings without waiting for unresponsive nodes. The caller must not modify them.
func (s *Server) Quick(ctx context.Context) []*clusterpb.Finding {
	return s.list(s.recentSurvey(ctx)).findings
}

// GetHealth returns the health of the managers, with a problem for each finding.
func (s *Server) GetHealth(ctx context.Context, _ *quorumpb.GetHealthRequest) (*quorumpb.GetHealthResponse, error) {
	v, err := s.runSurvey(ctx)
	if err != nil {
		return nil, err
	}
	return withFindings(s.list(v)), nil
}

// list returns the current list. It reuses the last one for a multiple of the time that it took to build, which limits
// the CPU share in a large cluster.
func (s *Server) list(v *survey) list {
	const changedFactor, idleFactor, maxIdle = 20, 1000, 5 * time.Second
	s.listMu.Lock()
	defer s.listMu.Unlock()
	st, now := s.state(), time.Now()
	validity := changedFactor * s.last.cost
	if st == s.last.state {
		validity = max(validity, min(idleFactor*s.last.cost, maxIdle))
	}
	if v != s.last.survey || now.Sub(s.last.at) >= validity {
		s.last = s.last.next(st, v, now)
		s.last.cost = time.Since(now)
	}
	current := s.last
	current.findings = slices.Clone(current.findings) // a response is filtered in place
	return current
}
