package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/manager/why/judge"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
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
	h.Healthy, h.Problems = len(a.failures) == 0, slices.Concat(a.failures, a.warnings)
	return h
}

// failf records a problem that makes the cluster unhealthy. nodeID may be empty.
func (a *assessment) failf(check quorumpb.Problem_Check, nodeID, format string, args ...any) {
	a.failures = append(a.failures, &quorumpb.Problem{Check: check, NodeId: nodeID, Message: a.about(nodeID) + fmt.Sprintf(format, args...)})
}

// warnf records a problem that does not make the cluster unhealthy.
func (a *assessment) warnf(check quorumpb.Problem_Check, nodeID, format string, args ...any) {
	a.warnings = append(a.warnings, &quorumpb.Problem{Check: check, NodeId: nodeID, Message: a.about(nodeID) + fmt.Sprintf(format, args...), Warning: true})
}

func (a *assessment) about(nodeID string) string {
	if nodeID == "" {
		return ""
	}
	return a.name(nodeID) + ": "
}

func (a *assessment) name(nodeID string) string {
	return state.NodeName(a.state, nodeID)
}
