package engine

import (
	"bytes"
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Server implements LifecycleService.
type Server struct {
	standalonepb.UnimplementedLifecycleServiceServer
	Engine *Engine
}

// CreateContainer implements LifecycleService.
func (s Server) CreateContainer(ctx context.Context, r *standalonepb.CreateContainerRequest) (*standalonepb.CreateContainerResponse, error) {
	id, warnings, err := s.Engine.create(ctx, r.GetName(), r.GetSpec())
	return &standalonepb.CreateContainerResponse{ContainerId: id, Warnings: warnings}, err
}

// StartContainer implements LifecycleService.
func (s Server) StartContainer(ctx context.Context, r *standalonepb.StartContainerRequest) (*standalonepb.StartContainerResponse, error) {
	c, err := s.Engine.restoredByID(ctx, r.GetContainerId())
	if err != nil {
		return nil, err
	}
	warnings := s.Engine.networkWarnings(ctx, c.get().GetSpec())
	unchanged, err := c.start(ctx)
	return &standalonepb.StartContainerResponse{Unchanged: unchanged, Warnings: warnings}, err
}

// StopContainer implements LifecycleService.
func (s Server) StopContainer(ctx context.Context, r *standalonepb.StopContainerRequest) (*standalonepb.StopContainerResponse, error) {
	c, err := s.Engine.restoredByID(ctx, r.GetContainerId())
	if err != nil {
		return nil, err
	}
	unchanged, err := c.stop(ctx, r.GetOptions())
	return &standalonepb.StopContainerResponse{Unchanged: unchanged}, err
}

// RestartContainer implements LifecycleService.
func (s Server) RestartContainer(ctx context.Context, r *standalonepb.RestartContainerRequest) (*standalonepb.RestartContainerResponse, error) {
	c, err := s.Engine.restoredByID(ctx, r.GetContainerId())
	if err != nil {
		return nil, err
	}
	return &standalonepb.RestartContainerResponse{}, c.restart(ctx, r.GetOptions())
}

// RemoveContainer implements LifecycleService.
func (s Server) RemoveContainer(ctx context.Context, r *standalonepb.RemoveContainerRequest) (*standalonepb.RemoveContainerResponse, error) {
	c, err := s.Engine.restoredByID(ctx, r.GetContainerId())
	if err != nil {
		return nil, err
	}
	return &standalonepb.RemoveContainerResponse{}, c.remove(ctx, r.GetForce(), r.GetVolumes())
}

// RenameContainer implements LifecycleService.
func (s Server) RenameContainer(ctx context.Context, r *standalonepb.RenameContainerRequest) (*standalonepb.RenameContainerResponse, error) {
	var old string
	err := s.Engine.change(ctx, r.GetContainerId(), func(ctx context.Context, c *container) error {
		old = c.get().GetName()
		return c.rename(ctx, r.GetName())
	})
	if err == nil {
		s.Engine.relink(context.WithoutCancel(ctx), old, r.GetContainerId())
	}
	return &standalonepb.RenameContainerResponse{}, err
}

// UpdateContainer implements LifecycleService.
func (s Server) UpdateContainer(ctx context.Context, r *standalonepb.UpdateContainerRequest) (*standalonepb.UpdateContainerResponse, error) {
	resp := &standalonepb.UpdateContainerResponse{}
	return resp, s.Engine.change(ctx, r.GetContainerId(), func(ctx context.Context, c *container) (err error) {
		if base := r.GetBaseDockerConfig(); len(base) > 0 && !bytes.Equal(base, c.get().GetSpec().GetDockerConfig()) {
			return fmt.Errorf("container %s was updated concurrently: %w", c.id, errdefs.ErrConflict)
		}
		resp.Warnings, err = c.update(ctx, r.GetSpec())
		return err
	})
}

// ConnectContainer implements LifecycleService.
func (s Server) ConnectContainer(ctx context.Context, r *standalonepb.ConnectContainerRequest) (*standalonepb.ConnectContainerResponse, error) {
	return &standalonepb.ConnectContainerResponse{}, s.Engine.change(ctx, r.GetContainerId(), func(ctx context.Context, c *container) error {
		return c.connect(ctx, r.GetEndpoint(), r.GetReplace())
	})
}

// DisconnectContainer implements LifecycleService.
func (s Server) DisconnectContainer(ctx context.Context, r *standalonepb.DisconnectContainerRequest) (*standalonepb.DisconnectContainerResponse, error) {
	return &standalonepb.DisconnectContainerResponse{}, s.Engine.change(ctx, r.GetContainerId(), func(ctx context.Context, c *container) error {
		return c.disconnect(ctx, r.GetNetwork())
	})
}

// AwaitContainer implements LifecycleService.
func (s Server) AwaitContainer(r *standalonepb.AwaitContainerRequest, stream standalonepb.LifecycleService_AwaitContainerServer) error {
	c, err := s.Engine.restoredByID(stream.Context(), r.GetContainerId())
	if err != nil {
		return err
	}
	v := c.version.Load()
	if err := stream.Send(&standalonepb.AwaitContainerResponse{}); err != nil {
		return err
	}
	switch {
	case r.GetCondition() == standalonepb.AwaitContainerRequest_CONDITION_REMOVED:
		// A failed removal also ends the wait.
		v, err = v.await(stream.Context(), func(v *version) bool { return v.state.GetState() == removing && v.state.GetStatus().GetErr() != "" })
	case r.GetCondition() == standalonepb.AwaitContainerRequest_CONDITION_NEXT_EXIT || isActive(v.state):
		v, err = v.await(stream.Context(), isExit)
	}
	if err != nil {
		return err
	}
	return stream.Send(&standalonepb.AwaitContainerResponse{ExitCode: v.state.GetStatus().GetExitCode(), Err: v.state.GetStatus().GetErr()})
}
