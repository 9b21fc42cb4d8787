// Package stack implements the API for stacks: sets of objects that are declared and written
// together. Package plan computes the changes. See DESIGN.md.
package stack

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/api/stack/plan"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Server implements StackService.
type Server struct {
	controlpb.UnimplementedStackServiceServer

	Store  once.Store
	Images service.Images
	// Findings warns of the findings that will break a service.
	Findings service.FindingCheck
	// Listeners checks newly published ports against the processes on the nodes.
	Listeners service.ListenerCheck
	// Preview returns the orchestrators' planned action for each slot if svc were updated to next.
	Preview func(st *state.State, svc, next *clusterpb.Service) []*controlpb.PlannedSlot
	// View returns a service for display.
	View func(st *state.State, svc *clusterpb.Service) *controlpb.ServiceView
	// BeforeRemove, if not nil, is called with the state in which a stack is about to be removed. Its error fails the call.
	BeforeRemove func(ctx context.Context, st *state.State, name string) error
}

var _ controlpb.StackServiceServer = (*Server)(nil)

// ListStacks returns every stack, a page at a time.
func (s *Server) ListStacks(_ context.Context, r *controlpb.ListStacksRequest) (*controlpb.ListStacksResponse, error) {
	p, err := page.Of("stacks", r)
	if err != nil {
		return nil, err
	}
	st, resp := s.Store.State(), &controlpb.ListStacksResponse{}
	resp.Stacks, resp.NextPageToken = page.Cut(p, slices.Values(state.StackNames(st)), func(name string) string { return name },
		func(name string) *controlpb.StackView {
			record, _ := find(st, name)
			var services []*controlpb.ServiceView
			for _, svc := range state.StackServices(st, name) {
				services = append(services, s.View(st, svc))
			}
			return view(record, 1, services)
		})
	return resp, nil
}

// GetStack returns a stack with its history and its services.
func (s *Server) GetStack(_ context.Context, r *controlpb.GetStackRequest) (*controlpb.GetStackResponse, error) {
	st := s.Store.State()
	record, err := find(st, r.GetStack())
	if err != nil {
		return nil, err
	}
	resp := &controlpb.GetStackResponse{Services: s.views(st, state.StackServices(st, r.GetStack()))}
	resp.Stack = view(record, stack.MaxRevisions, resp.GetServices())
	_, resp.Waiting = state.TrySweep(st, r.GetStack())
	if r.GetProgress() {
		resp.Progress = release.Progress(st, record)
		target, _ := release.RollbackTarget(st, record, 0) // an error means that there is none
		resp.RollbackTo = target.GetNumber()
	}
	if r.GetObjects() {
		resp.Objects = credential.Redact(plan.MembersOf(st, r.GetStack()).Declaration())
		for _, declared := range resp.GetObjects().GetFiles() {
			if declared.GetSpec().GetKind() == file.Config {
				f, _ := st.FileByName(file.Config, declared.GetSpec().GetName())
				declared.Content, _ = st.FileContent(f.GetId(), file.Present(f).GetNumber())
			}
		}
	}
	return resp, nil
}

// GetStackSource returns the source of a stack's current revision.
func (s *Server) GetStackSource(_ context.Context, r *controlpb.GetStackSourceRequest) (*controlpb.GetStackSourceResponse, error) {
	record, err := find(s.Store.State(), r.GetStack())
	if err != nil {
		return nil, err
	}
	return &controlpb.GetStackSourceResponse{Source: proto.CloneOf(stack.Present(record).GetSource())}, nil
}

// find returns the record of a stack. If the stack has no record but some services carry its label, find synthesizes a
// record at version 0.
func find(st *state.State, name string) (*clusterpb.Stack, error) {
	if record, ok := state.Stack(st, name); ok {
		return record, nil
	}
	services := state.StackServices(st, name)
	if len(services) == 0 {
		return nil, fmt.Errorf("no stack %s: %w", text.Quote(name), errdefs.ErrNotFound)
	}
	first := slices.MinFunc(services, func(a, b *clusterpb.Service) int { return a.GetCreatedAt().AsTime().Compare(b.GetCreatedAt().AsTime()) })
	last := slices.MaxFunc(services, func(a, b *clusterpb.Service) int { return a.GetUpdatedAt().AsTime().Compare(b.GetUpdatedAt().AsTime()) })
	return &clusterpb.Stack{Id: name, CreatedAt: first.GetCreatedAt(), UpdatedAt: last.GetUpdatedAt()}, nil
}

// view returns a stack for display, including the given number of its newest revisions. It copies only selected fields
// of each revision, because a revision's declared objects contain credentials.
func view(record *clusterpb.Stack, revisions int, services []*controlpb.ServiceView) *controlpb.StackView {
	v := &controlpb.StackView{Services: uint32(len(services)), Stack: &clusterpb.Stack{
		Id: record.GetId(), Version: record.GetVersion(), CreatedAt: record.GetCreatedAt(), UpdatedAt: record.GetUpdatedAt(),
		Retired: record.GetRetired(), Removing: record.GetRemoving(),
	}}
	for _, r := range record.GetRevisions()[max(0, len(record.GetRevisions())-revisions):] {
		v.Stack.Revisions = append(v.Stack.Revisions, &clusterpb.StackRevision{
			Number: r.GetNumber(), CreatedAt: r.GetCreatedAt(), Cause: r.GetCause(), RollbackTo: r.GetRollbackTo(),
			Changes: r.GetChanges(), Rollouts: r.GetRollouts(), Inputs: r.GetInputs(), Author: r.GetAuthor(),
		})
	}
	for _, svc := range services {
		if !spec.IsJob(svc.GetService().GetSpec()) {
			v.Running += svc.GetRunning()
			v.Desired += svc.GetDesired()
		}
	}
	return v
}

// views returns services for display, without their history.
func (s *Server) views(st *state.State, services []*clusterpb.Service) (all []*controlpb.ServiceView) {
	for _, svc := range services {
		svc = proto.CloneOf(svc)
		svc.History = nil
		all = append(all, s.View(st, svc))
	}
	return all
}
