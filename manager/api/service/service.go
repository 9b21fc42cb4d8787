// Package service answers what users ask of services: it checks what they ask,
// decides on one change, and tells what became of it.
package service

import (
	"context"
	"time"

	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Store is what the services' calls need of the replicated state.
type Store interface {
	once.Store
	Subscribe() *raftstore.Subscription
}

// Server implements ServiceService.
type Server struct {
	controlpb.UnimplementedServiceServiceServer

	Store  Store
	Images Images
	// Listeners checks newly published ports against the processes on the nodes.
	Listeners ListenerCheck
	// Preview returns what the orchestrators would do to each slot of svc if it
	// were next.
	Preview func(st *state.State, svc, next *clusterpb.Service) []*controlpb.PlannedSlot
	// Explain judges every node for one more task of svc, the most interesting first.
	Explain func(st *state.State, svc *clusterpb.Service, now time.Time) []*controlpb.NodeVerdict
	// Moves returns up to limit moves of tasks that even out svc.
	Moves func(st *state.State, svc *clusterpb.Service, limit int, now time.Time) []*controlpb.PlannedMove
	// Tally returns how many tasks of a service should run as things are, and how many
	// have completed in the present run of a job.
	Tally func(st *state.State, svc *clusterpb.Service) (desired, completed uint32)
	// LowWaterMark returns the lowest index of the state that the kernels of all
	// live nodes hold, and what is closed when it rises.
	LowWaterMark func() (mark uint64, risen <-chan struct{})
}

var _ controlpb.ServiceServiceServer = (*Server)(nil)

// View returns a service as it is shown, with the counts of its tasks.
func (s *Server) View(st *state.State, svc *clusterpb.Service) *controlpb.ServiceView {
	v := &controlpb.ServiceView{Service: credential.Redact(svc)}
	v.Desired, v.Completed = s.Tally(st, svc)
	for t := range st.TasksOf(svc.GetId()) {
		n, _ := st.Node(t.GetNodeId())
		if lifecycle.CountsAsRunning(t, n) {
			v.Running++
		}
	}
	return v
}

// GetService returns one service.
func (s *Server) GetService(_ context.Context, r *controlpb.GetServiceRequest) (*controlpb.GetServiceResponse, error) {
	svc, err := shown(s.Store.State(), r.GetService())
	if err != nil {
		return nil, err
	}
	return &controlpb.GetServiceResponse{Service: svc}, nil
}

// RemoveService deletes the service; its tasks stop in their own time.
func (s *Server) RemoveService(ctx context.Context, r *controlpb.RemoveServiceRequest) (*controlpb.RemoveServiceResponse, error) {
	var stranded []string
	id, err := once.Write[string]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			svc, err := lookup.Service(st, r.GetService())
			if err != nil {
				return nil, err
			}
			stranded = append(StrandedDependents(st, svc.GetSpec().GetName()), ExposedAliases(st, svc)...)
			return state.DeleteService(svc.GetId()), nil
		},
		Answer: once.ID,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.RemoveServiceResponse{Id: id, Warnings: stranded}, nil
}

// write makes a write that is answered with the service.
func (s *Server) write(ctx context.Context, pinned bool, decide func(*state.State) (*raftpb.Change, error)) (*clusterpb.Service, error) {
	return once.Write[*clusterpb.Service]{Pinned: pinned, Decide: decide, Answer: shown}.Do(ctx, s.Store)
}

// shown is a service without what only nodes may see.
func shown(st *state.State, ref string) (*clusterpb.Service, error) {
	svc, err := lookup.Service(st, ref)
	if err != nil {
		return nil, err
	}
	return credential.Redact(svc), nil
}
