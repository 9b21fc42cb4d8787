// Package kubeapi implements KubeService, the storage of the Kubernetes API. See manager/api/stack/DESIGN.md.
package kubeapi

import (
	"context"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/api/stack/plan"
	"github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/manager/resolver"
	kubepb "github.com/muster/muster/proto/kube/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Server implements the methods of KubeService that the leader serves. [Follow] implements the remaining one.
type Server struct {
	kubepb.UnimplementedKubeServiceServer

	Store  once.Store
	Images service.Images
	// Findings warns of the findings that will break a service.
	Findings service.FindingCheck
	// Fit warns of the services that fit on no node, or whose tasks will be separated from their data.
	Fit service.FindingCheck
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
}

// WriteDocuments changes documents (stored Kubernetes objects) and the muster objects that they translate to. All
// changes go into one log entry.
func (s *Server) WriteDocuments(ctx context.Context, r *kubepb.WriteDocumentsRequest) (*kubepb.WriteDocumentsResponse, error) {
	resp := &kubepb.WriteDocumentsResponse{}
	var review admit.Result // stays empty for a repeated request
	decide := authz.WithImageCheck(ctx, s.Images, func(st *state.State) (change *raftpb.Change, err error) {
		change, resp.Warnings, err = plan.Documents(st, resolver.Stored, r)
		if err == nil {
			err = volume.CheckRetired(ctx, st, s.Node, r.GetStack(), change.GetChangeStack().GetRetired())
		}
		if err == nil && r.GetUndo() {
			err = service.CheckRollback(ctx, s.Images, st, change.GetChangeStack().GetServices()...)
		}
		if err != nil {
			return nil, err
		}
		warnings, err := endorse(ctx, st, change.GetChangeStack())
		resp.Warnings = append(resp.Warnings, warnings...)
		return change, err
	})
	respond := func(st *state.State, index string) (_ *kubepb.WriteDocumentsResponse, err error) {
		for _, want := range r.GetBalancers() {
			if b, ok := state.BalancerByName(st, r.GetStack(), want.GetName()); ok {
				resp.Balancers = append(resp.Balancers, b)
			}
		}
		resp.WarningDetails = s.warnings(ctx, st, review, r)
		resp.Warnings = append(resp.Warnings, warning.Texts(resp.GetWarningDetails())...)
		resp.Index, err = strconv.ParseUint(index, 10, 64)
		return resp, err
	}
	w := once.Write[*kubepb.WriteDocumentsResponse]{Decide: decide, Answer: respond, Review: &review}
	if !r.GetDryRun() {
		return w.Do(ctx, firstWriteStore{s.Store})
	}
	after, err := w.Try(ctx, s.Store.State())
	if err != nil {
		return nil, err
	}
	return respond(after, "0")
}

// firstWriteStore reports a lost race to create the pods' network as a conflict, so that the write is planned again.
// The state machine cannot do that, because managers of different releases must store the same outcome.
type firstWriteStore struct{ once.Store }

// ProposeRequest implements [once.Store].
func (s firstWriteStore) ProposeRequest(ctx context.Context, r state.Request, changes ...*raftpb.Change) (string, error) {
	result, err := s.Store.ProposeRequest(ctx, r, changes...)
	_, exists := s.State().NetworkByName(kubename.Network)
	if exists && errdefs.IsAlreadyExists(err) && len(changes[0].GetChangeStack().GetNetworks()) > 0 {
		return "", errdefs.ErrConflict.WithMessage(err.Error())
	}
	return result, err
}

// AuthorizeRead returns the leader's index. Package authz has checked the request, and filters the response.
func (s *Server) AuthorizeRead(ctx context.Context, r *kubepb.AuthorizeRequest) (*kubepb.AuthorizeResponse, error) {
	st := s.Store.State()
	resp := &kubepb.AuthorizeResponse{Index: st.Index, AllStacks: true}
	if !r.GetShared() || !authz.IsRestricted(ctx) {
		return resp, nil
	}
	resp.Stacks = kubename.BuiltinNamespaces()
	for record := range state.Stacks(st) {
		if record.GetDocumentsVersion() != 0 {
			resp.Stacks = append(resp.Stacks, record.GetId())
		}
	}
	slices.Sort(resp.Stacks)
	resp.Stacks = slices.Compact(resp.Stacks)
	return resp, nil
}

// AuthorizeSecretRead differs from AuthorizeRead only in its permission and its audit record.
func (s *Server) AuthorizeSecretRead(ctx context.Context, r *kubepb.AuthorizeRequest) (*kubepb.AuthorizeResponse, error) {
	return s.AuthorizeRead(ctx, r)
}
