package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// assessment collects the problems of one cluster.
type assessment struct {
	state    *state.State
	evidence judge.Evidence
	now      time.Time
	// leader is the manager that reports itself as the leader, and index is that manager's state index.
	leader string
	index  uint64

	failures, warnings []*quorumpb.Problem
}

// Assess evaluates a cluster's health from its state and the reports on its managers.
func Assess(st *state.State, e judge.Evidence, now time.Time) *quorumpb.GetHealthResponse {
	a := &assessment{state: st, evidence: e, now: now}
	ids := slices.SortedFunc(maps.Keys(e.Reports), func(x, y string) int { return cmp.Or(cmp.Compare(a.name(x), a.name(y)), cmp.Compare(x, y)) })
	for _, id := range ids {
		if index := e.Reports[id].Answer.GetLeaderIndex(); index > a.index {
			a.leader, a.index = id, index
		}
	}
	h := &quorumpb.GetHealthResponse{Voters: uint32(len(e.Voters)), Quorum: uint32(raftstore.Quorum(len(e.Voters)))}
	var working uint32
	for _, id := range ids {
		m := a.describe(id)
		h.Managers = append(h.Managers, m)
		if a.canCommit(m) {
			working++
		}
	}
	a.checkQuorum(h, working)
	for _, m := range h.GetManagers() {
		a.checkManager(m)
	}
	a.checkRoot()
	a.checkNodes()
	a.checkWorkerDisks()
	a.checkBackups()
	a.checkAccess()
	a.checkOverlay()
	h.Healthy, h.Problems = len(a.failures) == 0, slices.Concat(a.failures, a.warnings)
	return h
}

// failf records a problem that makes the cluster unhealthy. nodeID may be empty.
func (a *assessment) failf(check quorumpb.Problem_Check, nodeID, format string, args ...any) problem {
	p := a.newProblem(check, nodeID, fmt.Sprintf(format, args...))
	a.failures = append(a.failures, p.Problem)
	return p
}

// warnf records a problem that does not make the cluster unhealthy.
func (a *assessment) warnf(check quorumpb.Problem_Check, nodeID, format string, args ...any) problem {
	p := a.newProblem(check, nodeID, fmt.Sprintf(format, args...))
	p.Warning = true
	a.warnings = append(a.warnings, p.Problem)
	return p
}

// problem is a recorded problem, with the parts of its finding.
type problem struct {
	*quorumpb.Problem

	subject *clusterpb.FindingSubject
	text    string
}

func (a *assessment) newProblem(check quorumpb.Problem_Check, nodeID, text string) problem {
	p := problem{
		Problem: &quorumpb.Problem{Check: check, NodeId: nodeID, Message: text}, text: text,
		subject: judge.ClusterSubject(a.state),
	}
	if nodeID != "" {
		p.subject, p.Message = judge.NodeSubject(a.state, nodeID), a.name(nodeID)+": "+text
	}
	return p
}

// list makes the problem a finding. A change in progress is not listed, nor is a summary of the nodes' own findings.
func (p problem) list(cause whypb.Cause, key string) {
	p.Finding = judge.NewFinding(p.subject, cause, p.text)
	p.Finding.Key = key
	finding.Rate(p.Finding, finding.StillWorks.If(p.GetWarning()))
}

// isNew reports whether a node has just joined, so that more may follow.
func (a *assessment) isNew(nodeID string) bool {
	n, _ := a.state.Node(nodeID)
	return a.now.Sub(n.GetCreatedAt().AsTime()) < roleGrace
}

func (a *assessment) name(nodeID string) string {
	return state.NodeName(a.state, nodeID)
}
