package cluster

import (
	"google.golang.org/grpc"

	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// registerStandalone registers the services for a node's own objects. A simulated node has no such objects, so a call
// is authorized and validated, and then fails as unimplemented.
func registerStandalone(s grpc.ServiceRegistrar) {
	controlpb.RegisterVerifyServiceServer(s, controlpb.UnimplementedVerifyServiceServer{})
	standalonepb.RegisterNodeEventServiceServer(s, standalonepb.UnimplementedNodeEventServiceServer{})
	standalonepb.RegisterBridgeServiceServer(s, standalonepb.UnimplementedBridgeServiceServer{})
	standalonepb.RegisterLifecycleServiceServer(s, standalonepb.UnimplementedLifecycleServiceServer{})
	standalonepb.RegisterRootFSServiceServer(s, standalonepb.UnimplementedRootFSServiceServer{})
	standalonepb.RegisterStorageServiceServer(s, standalonepb.UnimplementedStorageServiceServer{})
	standalonepb.RegisterBuildServiceServer(s, standalonepb.UnimplementedBuildServiceServer{})
	standalonepb.RegisterImageHoldServiceServer(s, standalonepb.UnimplementedImageHoldServiceServer{})
}
