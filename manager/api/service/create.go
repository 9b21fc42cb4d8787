package service

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/task/oneoff"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// CreateService stores a new service. Its tasks are created asynchronously.
func (s *Server) CreateService(ctx context.Context, r *controlpb.CreateServiceRequest) (*controlpb.CreateServiceResponse, error) {
	var unresolved []string
	w, err := s.write(ctx, true, func(st *state.State) (*raftpb.Change, error) {
		if oneoff.Source(r.GetSpec()) != "" {
			return createOneOff(ctx, st, r.GetSpec())
		}
		want := proto.CloneOf(r.GetSpec())
		if err := Settle(st, nil, want); err != nil {
			return nil, err
		}
		// Check the name first, to avoid querying registries for a service that will be rejected.
		next := id.New()
		if err := st.CheckServiceName(r.GetSpec().GetName(), next); err != nil {
			return nil, err
		}
		images, err := s.imagesFor(ctx, st, nil, want, r, &unresolved)
		if err != nil {
			return nil, err
		}
		return state.PutService(&raftpb.PutService{Id: next, Spec: want, Images: images, DockerForm: r.GetDockerForm()}), nil
	})
	if err != nil {
		return nil, err
	}
	all := s.warnings(ctx, w, unresolved...)
	return &controlpb.CreateServiceResponse{Service: w.service, Warnings: warning.Texts(all), WarningDetails: all}, nil
}
