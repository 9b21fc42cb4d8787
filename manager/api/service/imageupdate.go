package service

import (
	"context"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// ImageUpdater prepares image updates.
type ImageUpdater interface {
	// Update checks the service's images, and returns the change that updates them, or nil if they are up to date.
	// retry also accepts a digest that was rolled back.
	Update(ctx context.Context, st *state.State, svc *clusterpb.Service, retry bool) (*raftpb.PutService, error)
	// Snapshot takes a snapshot of the volumes that the service writes to. A manager's store does that by itself, for
	// every write that moves a digest.
	Snapshot(ctx context.Context, svc *clusterpb.Service, name string) error
}

// updateImages starts an image update of a service, and of the services that share its tags.
func (s *Server) updateImages(ctx context.Context, ref string, retry bool) (*controlpb.ControlRolloutResponse, error) {
	trigger := release.Request
	if retry {
		trigger = release.Retry
	}
	decide := func(st *state.State) (*raftpb.Change, error) {
		svc, err := find(st, ref, 0)
		if err != nil {
			return nil, err
		}
		put, err := s.ImageUpdater.Update(ctx, st, svc, retry)
		if put == nil {
			return nil, err
		}
		return release.Update(st, put, trigger)
	}
	var others []*clusterpb.Service
	w, err := s.perform(ctx, once.Write[*clusterpb.Service]{
		Decide: authz.WithImageCheck(ctx, s.Images, decide),
		Answer: func(st *state.State, changed string) (*clusterpb.Service, error) {
			svc, err := lookUpRedacted(st, ref)
			if changed != "" {
				others = release.MovedWith(st, svc)
			}
			return svc, err
		},
	})
	if err != nil {
		return nil, err
	}
	all := s.warnings(ctx, w)
	resp := &controlpb.ControlRolloutResponse{Service: w.service, Warnings: warning.Texts(all), WarningDetails: all}
	for _, other := range others {
		resp.Others = append(resp.Others, credential.Redact(other))
	}
	return resp, nil
}
