package daemon

import (
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/internal/bridge"
	"github.com/muster/muster/daemon/internal/containerio"
	"github.com/muster/muster/daemon/internal/standalone"
	"github.com/muster/muster/daemon/internal/storage"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// register registers the services for the objects that belong to the node.
func (r *runtime) register(s grpc.ServiceRegistrar) {
	standalonepb.RegisterNodeEventServiceServer(s, &r.events)
	standalonepb.RegisterBridgeServiceServer(s, bridgeService{bridge.NewService(r.bridges), r.children})
	standalonepb.RegisterLifecycleServiceServer(s, standalone.Server{Engine: r.engine})
	standalonepb.RegisterRootFSServiceServer(s, containerio.RootFS{Containers: r.containers, Images: r.images})
	standalonepb.RegisterStorageServiceServer(s, storage.Server{Disk: r.disk()})
	standalonepb.RegisterBuildServiceServer(s, r.builder)
	standalonepb.RegisterImageHoldServiceServer(s, &r.imageService)
}
