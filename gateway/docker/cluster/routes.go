// Package cluster serves /swarm and /nodes of the Engine API.
package cluster

import (
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

type handlers struct {
	local   nodepb.LocalServiceClient
	cluster controlpb.ClusterServiceClient
	nodes   controlpb.NodeServiceClient
}

// Routes returns the operations on the swarm and its nodes.
func Routes(conn grpc.ClientConnInterface) []rest.Route {
	h := handlers{nodepb.NewLocalServiceClient(conn), controlpb.NewClusterServiceClient(conn), controlpb.NewNodeServiceClient(conn)}
	return []rest.Route{
		// Stream disables the request timeout for init, join and leave, because the daemon applies its own timeouts.
		// Leaving can take minutes.
		{Pattern: "POST /swarm/init", Handle: h.initSwarm, Stream: true},
		{Pattern: "POST /swarm/join", Handle: h.join, Stream: true},
		{Pattern: "POST /swarm/leave", Handle: h.leave, Stream: true},

		{Pattern: "GET /swarm", Handle: h.inspectSwarm},
		{Pattern: "POST /swarm/update", Handle: h.updateSwarm},
		{Pattern: "GET /swarm/unlockkey", Handle: h.unlockKey},
		{Pattern: "POST /swarm/unlock", Handle: h.unlock},

		{Pattern: "GET /nodes", Handle: h.listNodes},
		{Pattern: "GET /nodes/{id}", Handle: h.inspectNode},
		{Pattern: "POST /nodes/{id}/update", Handle: h.updateNode},
		{Pattern: "DELETE /nodes/{id}", Handle: h.removeNode},
	}
}
