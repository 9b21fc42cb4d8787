package docker

import (
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/port"
)

// Endpoint is how a service is reached.
type Endpoint struct {
	Spec       EndpointSpec
	Ports      []PortConfig              `json:",omitempty"`
	VirtualIPs []swarm.EndpointVirtualIP `json:",omitempty"`
}

// EndpointSpec is the user's desired endpoint configuration.
type EndpointSpec struct {
	Mode  swarm.ResolutionMode `json:",omitempty"`
	Ports []PortConfig         `json:",omitempty"`
}

// PortConfig is a published port. An empty HostIP means all addresses of the nodes. An empty Allow
// means all clients.
type PortConfig struct {
	swarm.PortConfig
	HostIP string   `json:",omitempty"`
	Allow  []string `json:",omitempty"`
}

// PortsOf returns published ports in Docker's shape.
func PortsOf(list []*clusterpb.Port) (out []PortConfig) {
	for _, p := range list {
		out = append(out, PortConfig{
			PortConfig: swarm.PortConfig{
				Protocol:      network.IPProtocol(port.ProtocolName(p.GetProtocol())),
				TargetPort:    p.GetTarget(),
				PublishedPort: p.GetPublished(),
				PublishMode:   swarm.PortConfigPublishMode(port.ModeName(p.GetMode())),
			},
			HostIP: p.GetHostIp(), Allow: p.GetAllow(),
		})
	}
	return out
}
