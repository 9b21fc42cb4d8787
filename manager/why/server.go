// Package why diagnoses why a service, task or node does not work. It gathers the evidence, with a
// timeout on every wait, and package judge determines the cause.
package why

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/internal/routetraffic"
	"github.com/muster/muster/manager/why/judge"
	"github.com/muster/muster/proto/role"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// self is the alias for the node that serves the request.
	self = "self"
	// electionTimeout is how long to wait for a leader before reporting that there is none. An
	// election takes about a second.
	electionTimeout = 4 * time.Second
	// leaderTimeout limits one call to the leader, which may just have died.
	leaderTimeout = 2 * time.Second
	pollPeriod    = 50 * time.Millisecond
)

// Manager serves WhyService on a manager, leader or not.
type Manager struct {
	whypb.UnimplementedWhyServiceServer

	Store *raftstore.Store
	Nodes Nodes
	// Findings supplies the silenced findings, and the errors of a node that only a survey detects. It may be nil.
	Findings whypb.FindingServiceServer
}

// Why examines the relevant nodes and returns the cause.
func (m *Manager) Why(ctx context.Context, r *whypb.WhyRequest) (*whypb.WhyResponse, error) {
	st, e, err := m.begin(ctx)
	if err != nil {
		return nil, err
	}
	c, err := m.open(st, r)
	// Without a leader this state may be stale, so the object may exist after all. Diagnose the managers
	// instead.
	if errdefs.IsNotFound(err) && e.Leader == "" {
		c, err = judge.Cluster(st, time.Now()), nil
	}
	if err != nil {
		return nil, err
	}
	var measuring sync.WaitGroup
	questions := c.Questions(e)
	if c.NeedsTraffic() {
		measuring.Go(func() { e.Traffic, _ = routetraffic.NewNodes(m.Nodes.Client).Measure(ctx, st, routestats.RecentWindow) })
	}
	needsList := r.GetKind() == whypb.Kind_KIND_NODE || len(slices.Collect(state.Silences(st))) > 0
	if needsList && e.Leader != "" && m.Findings != nil {
		measuring.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, examineTimeout)
			defer cancel()
			list, _ := m.Findings.ListFindings(ctx, &whypb.ListFindingsRequest{}) // the diagnosis has its own evidence
			e.Listed = list.GetFindings()
		})
	}
	var crash firstCrash
	measuring.Go(func() { crash = m.readFirstCrash(ctx, st, r) })
	e.Reports = m.queryAll(ctx, st, questions)
	measuring.Wait()
	resp := c.Answer(e)
	crash.addTo(resp, st)
	return resp, ctx.Err()
}

// Survey examines all raft voters, and all nodes whose actual or desired role is manager.
func (m *Manager) Survey(ctx context.Context) (*state.State, judge.Evidence, error) {
	st, e, err := m.begin(ctx)
	if err != nil {
		return nil, e, err
	}
	questions := make(map[string]*whypb.ExamineRequest)
	for _, id := range e.Voters {
		questions[id] = &whypb.ExamineRequest{}
	}
	for n := range st.Nodes() {
		if n.GetRole() == role.Manager || role.Desired(n) == role.Manager {
			questions[n.GetId()] = &whypb.ExamineRequest{}
		}
	}
	e.Reports = m.queryAll(ctx, st, questions)
	return st, e, ctx.Err()
}

// Examine queries nodes without probing their networks, and returns their reports by ID.
func (m *Manager) Examine(ctx context.Context, nodeIDs []string) map[string]judge.Report {
	questions := make(map[string]*whypb.ExamineRequest)
	for _, id := range nodeIDs {
		questions[id] = &whypb.ExamineRequest{}
	}
	return m.queryAll(ctx, m.Store.State(), questions)
}

// begin returns this manager's state and evidence, before any node is examined.
func (m *Manager) begin(ctx context.Context) (*state.State, judge.Evidence, error) {
	m.CatchUp(ctx)
	e := judge.Evidence{Self: m.Nodes.Self, RecentElections: raftstore.StatsOf(m.Store).RecentElections}
	e.Leader, _ = m.Store.Leader()
	for _, member := range m.Store.Members() {
		if member.Voter {
			e.Voters = append(e.Voters, member.ID)
		}
	}
	st, err := m.state()
	return st, e, err
}

// queryAll queries the nodes concurrently. The requests and the reports are keyed by node ID.
func (m *Manager) queryAll(ctx context.Context, st *state.State, questions map[string]*whypb.ExamineRequest) map[string]judge.Report {
	reports := make(map[string]judge.Report)
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	for id, question := range questions {
		wg.Go(func() {
			report := judge.Report{Failure: m.reach(ctx, st, id)}
			if report.Failure == nil {
				report = m.Nodes.report(ctx, id, m.addrOf(st, id), question)
			}
			mu.Lock()
			defer mu.Unlock()
			reports[id] = report
		})
	}
	wg.Wait()
	return reports
}

// CatchUp waits until there is a leader and this manager has applied the leader's index, so that
// the response reflects the user's latest change. It gives up silently, because a response from
// stale state is better than no response.
func (m *Manager) CatchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	var index uint64
	for ctx.Err() == nil {
		// IsLeader alone stays true until the lease expires, even if the quorum is lost.
		if m.Store.IsLeader() && m.Store.VerifyLeader(ctx) == nil {
			return
		}
		if id, addr := m.Store.Leader(); id != "" && index == 0 {
			once, done := context.WithTimeout(ctx, leaderTimeout)
			index = m.Nodes.query(once, id, addr, &whypb.ExamineRequest{}).Answer.GetLeaderIndex()
			done()
		}
		if index > 0 && m.Store.State().Index >= index {
			return
		}
		wait.Sleep(ctx, pollPeriod)
	}
}

// state returns this manager's state. A manager that started without a quorum has not applied its
// log, so the state is read from disk.
func (m *Manager) state() (*state.State, error) {
	if st := m.Store.State(); st.Cluster() != nil {
		return st, nil
	}
	return raftstore.Recorded(m.Store)
}

// addrOf returns the control address of a node. For managers it prefers the raft member address.
func (m *Manager) addrOf(st *state.State, nodeID string) string {
	for _, member := range m.Store.Members() {
		if member.ID == nodeID {
			return member.Addr
		}
	}
	n, _ := st.Node(nodeID)
	return n.GetDescription().GetControlAddr()
}

func (m *Manager) open(st *state.State, r *whypb.WhyRequest) (*judge.Case, error) {
	switch name := r.GetName(); r.GetKind() {
	case whypb.Kind_KIND_SERVICE:
		return openCase(st, name, lookup.Service, judge.Service)
	case whypb.Kind_KIND_TASK:
		return openCase(st, name, lookup.Task, judge.Task)
	case whypb.Kind_KIND_NODE:
		if name == self {
			name = m.Nodes.Self
		}
		return openCase(st, name, lookup.Node, judge.Node)
	default:
		return nil, fmt.Errorf("kind %d: want a service, a task or a node: %w", r.GetKind(), errdefs.ErrInvalidArgument)
	}
}

func openCase[T any](
	st *state.State, name string, find func(*state.State, string) (T, error), open func(*state.State, T, time.Time) *judge.Case,
) (*judge.Case, error) {
	found, err := find(st, name)
	if err != nil {
		return nil, err
	}
	return open(st, found, time.Now()), nil
}
