// Package service implements the API for services. It validates a request, computes one change and
// returns the result.
package service

import (
	"context"
	"time"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/internal/admit/probe"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Store is the part of the replicated state that the service API uses.
type Store interface {
	once.Store
	Subscribe() *raftstore.Subscription
}

// Server implements ServiceService.
type Server struct {
	controlpb.UnimplementedServiceServiceServer

	Store  Store
	Images Images
	// ImageUpdater prepares the image updates that users request.
	ImageUpdater ImageUpdater
	// Findings warns of the findings that will break a service.
	Findings FindingCheck
	// Listeners checks newly published ports against the processes on the nodes.
	Listeners ListenerCheck
	// Preview returns the orchestrators' planned action for each slot if svc were updated to next.
	Preview func(st *state.State, svc, next *clusterpb.Service) []*controlpb.PlannedSlot
	// Explain evaluates whether each node could run one more task of svc. The most relevant nodes
	// come first.
	Explain func(st *state.State, svc *clusterpb.Service, now time.Time) []*controlpb.NodeVerdict
	// Moves returns up to limit task moves that rebalance svc.
	Moves func(st *state.State, svc *clusterpb.Service, limit int, now time.Time) []*controlpb.PlannedMove
	// Tally returns the number of tasks that should currently run, and the number completed in the
	// current run of a job.
	Tally func(st *state.State, svc *clusterpb.Service) (desired, completed uint32)
	// LowWaterMark returns the highest state index that every live node has applied to its kernel,
	// and a channel that is closed when that index rises.
	LowWaterMark func() (mark uint64, risen <-chan struct{})
	// BeforeRemove, if not nil, is called with the state in which a stack is about to lose a service. Its error fails the
	// call.
	BeforeRemove func(ctx context.Context, st *state.State, stackName string) error
}

var _ controlpb.ServiceServiceServer = (*Server)(nil)

// View returns a service for display, with its task counts.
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
	svc, err := lookUpRedacted(s.Store.State(), r.GetService())
	if err != nil {
		return nil, err
	}
	return &controlpb.GetServiceResponse{Service: svc}, nil
}

// RemoveService deletes the service. Its tasks stop asynchronously.
func (s *Server) RemoveService(ctx context.Context, r *controlpb.RemoveServiceRequest) (*controlpb.RemoveServiceResponse, error) {
	var review admit.Result
	id, err := once.Write[string]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			svc, err := lookup.Service(st, r.GetService())
			return state.DeleteService(svc.GetId()), err
		},
		Before: func(ctx context.Context, st *state.State, _ *raftpb.Change) error {
			svc, _ := lookup.Service(st, r.GetService()) // Decide has found it
			owner := stack.Of(svc.GetSpec())
			isMember := owner != "" && oneoff.Source(svc.GetSpec()) == ""
			if !isMember || s.BeforeRemove == nil {
				return nil
			}
			return s.BeforeRemove(ctx, st, owner)
		},
		Answer: once.ID, Review: &review,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	all := review.WarningDetails(admit.Command)
	return &controlpb.RemoveServiceResponse{Id: id, Warnings: warning.Texts(all), WarningDetails: all}, nil
}

// written is the service that a write has produced, with the write's review.
type written struct {
	service *clusterpb.Service
	review  admit.Result
}

// write performs a write of one service.
func (s *Server) write(ctx context.Context, pinned bool, decide func(*state.State) (*raftpb.Change, error)) (written, error) {
	return s.perform(ctx, once.Write[*clusterpb.Service]{Pinned: pinned, Decide: authz.WithImageCheck(ctx, s.Images, decide), Answer: lookUpRedacted})
}

func (s *Server) perform(ctx context.Context, w once.Write[*clusterpb.Service]) (written, error) {
	w.Review = new(admit.Result)
	svc, err := w.Do(ctx, s.Store)
	if err != nil {
		return written{}, err
	}
	if w.Review.After == nil { // a repeated request, whose earlier state is gone
		old := svc
		if len(svc.GetHistory()) == 0 {
			old = nil
		}
		*w.Review = admit.Written(s.Store.State(), old, svc)
	}
	return written{svc, *w.Review}, nil
}

// warnings returns the warnings of a write. unresolved are those about its failed image lookups.
func (s *Server) warnings(ctx context.Context, w written, unresolved ...string) []*controlpb.Warning {
	all := append(warning.Coded("image-lookup", unresolved), w.review.WarningDetails(admit.Command)...)
	checks := probe.Checks{Listeners: s.Listeners, Findings: s.Findings.Warnings}
	for _, svc := range w.review.Services {
		all = append(all, checks.Warnings(ctx, w.review.After, w.review.Services, svc.New)...)
	}
	return all
}

// lookUpRedacted looks up a service and redacts the credentials that only nodes may see.
func lookUpRedacted(st *state.State, ref string) (*clusterpb.Service, error) {
	svc, err := lookup.Service(st, ref)
	if err != nil {
		return nil, err
	}
	return credential.Redact(svc), nil
}
