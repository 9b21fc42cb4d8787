package cluster

import (
	"context"
	"path/filepath"

	"google.golang.org/grpc"

	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/volumes"
)

// registerStandalone registers the services for a node's own objects. A simulated node has only standbys, so any other
// call is authorized and validated, and then fails as unimplemented.
func (l *daemonRun) registerStandalone(s grpc.ServiceRegistrar) {
	controlpb.RegisterVerifyServiceServer(s, controlpb.UnimplementedVerifyServiceServer{})
	standalonepb.RegisterNodeEventServiceServer(s, standalonepb.UnimplementedNodeEventServiceServer{})
	standalonepb.RegisterBridgeServiceServer(s, standalonepb.UnimplementedBridgeServiceServer{})
	standalonepb.RegisterLifecycleServiceServer(s, standalonepb.UnimplementedLifecycleServiceServer{})
	standalonepb.RegisterRootFSServiceServer(s, standalonepb.UnimplementedRootFSServiceServer{})
	standalonepb.RegisterStorageServiceServer(s, localStandbys{daemon: l})
	standalonepb.RegisterBuildServiceServer(s, standalonepb.UnimplementedBuildServiceServer{})
	standalonepb.RegisterImageHoldServiceServer(s, standalonepb.UnimplementedImageHoldServiceServer{})
}

// localStandbys implements the methods of StorageService for standbys.
type localStandbys struct {
	standalonepb.UnimplementedStorageServiceServer

	daemon *daemonRun
}

// local returns the store of the daemon's membership, or else a new one.
func (s localStandbys) local() volumes.Local {
	if store := s.daemon.store.Load(); store != nil {
		return volumes.Local{Store: store}
	}
	n := s.daemon.of
	store := volumes.New(filepath.Join(n.dir, "volumes"))
	store.Kernel = volumeKernel{n, s.daemon.host.dead}
	return volumes.Local{Store: store}
}

func (s localStandbys) ListLocalStandbys(ctx context.Context, _ *standalonepb.ListLocalStandbysRequest) (*standalonepb.ListLocalStandbysResponse, error) {
	list, err := s.local().Standbys(ctx, true)
	return &standalonepb.ListLocalStandbysResponse{Standbys: list}, err
}

func (s localStandbys) RestoreLocalStandby(ctx context.Context, r *standalonepb.RestoreLocalStandbyRequest) (*standalonepb.RestoreLocalStandbyResponse, error) {
	names, err := s.local().RestoreStandby(ctx, r.GetId(), r.GetTargets())
	return &standalonepb.RestoreLocalStandbyResponse{Volumes: names}, err
}

func (s localStandbys) RemoveLocalStandby(ctx context.Context, r *standalonepb.RemoveLocalStandbyRequest) (*standalonepb.RemoveLocalStandbyResponse, error) {
	return &standalonepb.RemoveLocalStandbyResponse{}, s.local().RemoveStandby(ctx, r.GetId())
}
