package daemon

import (
	"google.golang.org/grpc"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/standalone/bridge"
	"github.com/muster/muster/standalone/containerio"
	"github.com/muster/muster/standalone/engine"
	"github.com/muster/muster/standalone/storage"
)

// register registers the services for the objects that belong to the node.
func (r *runtime) register(s grpc.ServiceRegistrar) {
	standalonepb.RegisterNodeEventServiceServer(s, &r.events)
	standalonepb.RegisterBridgeServiceServer(s, bridgeService{bridge.NewService(r.bridges), r.children})
	standalonepb.RegisterLifecycleServiceServer(s, engine.Server{Engine: r.engine})
	standalonepb.RegisterRootFSServiceServer(s, containerio.RootFS{Containers: r.containers, Images: r.images})
	standalonepb.RegisterStorageServiceServer(s, storage.Server{Disk: r.disk()})
	standalonepb.RegisterBuildServiceServer(s, r.builder)
	standalonepb.RegisterImageHoldServiceServer(s, &r.imageService)
}
