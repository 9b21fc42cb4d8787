package service

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/protect"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// CreateService stores a new service. Its tasks are created asynchronously.
func (s *Server) CreateService(ctx context.Context, r *controlpb.CreateServiceRequest) (*controlpb.CreateServiceResponse, error) {
	var unresolved, shortened []string
	svc, err := s.write(ctx, true, func(st *state.State) (*raftpb.Change, error) {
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
		change := state.PutService(&raftpb.PutService{Id: next, Spec: want, Images: images, DockerForm: r.GetDockerForm()})
		shortened = protect.HistoryWarnings(st, change)
		return change, nil
	})
	if err != nil {
		return nil, err
	}
	st := s.Store.State()
	all := slices.Concat(unresolved, shortened, Warnings(st, nil, svc), s.Listeners.Warnings(ctx, st, NewPorts(nil, svc)),
		volume.ContainerWarnings(ctx, st, s.Listeners.Node, svc), s.Findings.Warnings(st, svc))
	return &controlpb.CreateServiceResponse{Service: svc, Warnings: all}, nil
}
