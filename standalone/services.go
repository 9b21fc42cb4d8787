package standalone

import (
	"context"

	"google.golang.org/grpc"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/standalone/internal/bridge"
	"github.com/muster/muster/standalone/internal/containerio"
	"github.com/muster/muster/standalone/internal/engine"
	"github.com/muster/muster/standalone/internal/storage"
	"github.com/muster/muster/worker/containers"
	"github.com/muster/muster/worker/diskusage"
	"github.com/muster/muster/worker/inside"
	"github.com/muster/muster/worker/meter"
)

// Register registers LifecycleService, RootFSService, BridgeService and StorageService. They do not authorize their
// callers, so s must.
func (h *Host) Register(s grpc.ServiceRegistrar) {
	standalonepb.RegisterLifecycleServiceServer(s, engine.Server{Engine: h.engine})
	standalonepb.RegisterRootFSServiceServer(s, containerio.RootFS{Containers: h.containers, Images: h.cfg.Images})
	standalonepb.RegisterBridgeServiceServer(s, bridgeService{bridge.NewService(h.bridges), h.cfg.Demand, h.bridgeWarnings})
	standalonepb.RegisterStorageServiceServer(s, storage.Server{Disk: diskusage.Server{
		Images: h.cfg.Images, Volumes: h.cfg.Volumes, BuildCache: h.cfg.BuildCache, Standalone: h, StateDir: h.cfg.StateDir,
	}})
}

// NewServers returns servers of ContainerService and InsideService for the standalone containers. Register omits these
// services, because tasks have them too. The caller routes each call, and runs the [inside.Server].
func (h *Host) NewServers() (*containers.Server, *inside.Server) {
	outside := &containers.Server{
		NodeName: h.cfg.NodeName, Standalone: h.containers, Images: h.cfg.Images, Logs: h.cfg.Logs,
		Meter: containerio.Meter{Meter: meter.New(h.cfg.CgroupParent), Engine: h.engine},
	}
	return outside, &inside.Server{Runtime: h.containers.Runtime, Standalone: h.containers, Log: h.cfg.Log.With("part", "inside")}
}

// bridgeService keeps the resolver running while a network namespace is leased. Normally a container keeps the resolver
// running, but a leased namespace has no container.
type bridgeService struct {
	*bridge.Service
	demand   func(context.Context) (release func(), err error)
	warnings func(context.Context) []string
}

// CheckBridges implements BridgeService.
func (s bridgeService) CheckBridges(ctx context.Context, _ *standalonepb.CheckBridgesRequest) (*standalonepb.CheckBridgesResponse, error) {
	return &standalonepb.CheckBridgesResponse{Warnings: s.warnings(ctx)}, nil
}

// LeaseNamespace implements BridgeService.
func (s bridgeService) LeaseNamespace(r *standalonepb.LeaseNamespaceRequest, stream standalonepb.BridgeService_LeaseNamespaceServer) error {
	release, err := s.demand(stream.Context())
	if err != nil {
		return err
	}
	defer release()
	return s.Service.LeaseNamespace(r, stream)
}
