package daemon

import (
	"google.golang.org/grpc"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// register registers the services for the objects that belong to the node.
func (r *runtime) register(s grpc.ServiceRegistrar) {
	r.standalone.Register(s)
	standalonepb.RegisterNodeEventServiceServer(s, &r.events)
	standalonepb.RegisterBuildServiceServer(s, r.builder)
	standalonepb.RegisterImageHoldServiceServer(s, &r.imageService)
}
