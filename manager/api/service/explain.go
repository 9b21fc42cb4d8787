package service

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// maxVerdicts limits the number of nodes in a response.
const maxVerdicts = 10_000

// ExplainService reports where a service's tasks are placed, where they could be placed, and why.
func (s *Server) ExplainService(_ context.Context, r *controlpb.ExplainServiceRequest) (*controlpb.ExplainServiceResponse, error) {
	st := s.Store.State()
	svc, err := lookup.Service(st, r.GetService())
	if err != nil {
		return nil, err
	}
	resp := &controlpb.ExplainServiceResponse{Nodes: s.Explain(st, svc, time.Now()), Waiting: waitingTasks(st, svc.GetId())}
	if r.GetNode() != "" {
		n, err := lookup.Node(st, r.GetNode())
		if err != nil {
			return nil, err
		}
		resp.Nodes = slices.DeleteFunc(resp.GetNodes(), func(v *controlpb.NodeVerdict) bool { return v.GetNodeId() != n.GetId() })
	}
	most := maxVerdicts
	if r.GetMost() > 0 && r.GetMost() < maxVerdicts {
		most = int(r.GetMost())
	}
	if left := len(resp.GetNodes()) - most; left > 0 {
		resp.Nodes, resp.LeftOut = resp.GetNodes()[:most], uint32(left)
	}
	return resp, nil
}

// waitingTasks lists a service's unassigned tasks in slot order, grouped by reason. Tens of thousands of
// tasks can share one reason.
func waitingTasks(st *state.State, serviceID string) (list []*controlpb.WaitingTask) {
	var tasks []*clusterpb.Task
	for t := range st.UnassignedTasks() {
		if t.GetServiceId() == serviceID {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *clusterpb.Task) int { return cmp.Compare(a.GetSlot(), b.GetSlot()) })
	byReason := make(map[string]*controlpb.WaitingTask)
	for _, t := range tasks {
		reason := t.GetStatus().GetErr()
		if old, _ := st.Task(t.GetPredecessor()); old.GetPreemptedBy() != "" {
			reason = strings.TrimSuffix(old.GetDesiredReason()+"; "+reason, "; ")
		}
		if first := byReason[reason]; first != nil {
			first.Others++
			continue
		}
		byReason[reason] = &controlpb.WaitingTask{Task: pod.ShortName(t), Why: reason}
		list = append(list, byReason[reason])
	}
	return list
}
