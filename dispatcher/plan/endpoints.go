package plan

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/spec"
)

// containersOn returns the DNS names of a node's standalone containers, as one service per endpoint. Containers on
// different nodes may have the same name, so container names are published as aliases, which do not have to be unique.
// The name of a real service takes precedence over an alias.
func containersOn(v View, stale staleRule, nodeID string) (list []*dispatchpb.MeshService) {
	node, _ := v.Node(nodeID)
	if len(node.GetEndpoints()) == 0 || !stale.isInMesh(node) {
		return nil
	}
	for _, e := range node.GetEndpoints() {
		n, _ := v.Network(e.GetNetworkId())
		domain := "." + n.GetSpec().GetName()
		s := &dispatchpb.MeshService{
			ServiceId: e.GetId(), NetworkId: e.GetNetworkId(), Name: e.GetNames()[0] + "." + id.Short(e.GetId()) + domain, Local: n.GetSpec().GetLocal(),
			Endpoints: []*dispatchpb.ServiceEndpoint{{NodeId: nodeID, Addresses: e.GetAddresses()}},
		}
		for _, name := range e.GetNames() {
			s.Aliases = append(s.Aliases, name, name+domain)
		}
		s.Aliases = slices.DeleteFunc(s.GetAliases(), spec.IsTaskName)
		list = append(list, s)
	}
	return list
}

// withoutNames returns copies of endpoints without their DNS names, for the settings of the endpoints' own node.
func withoutNames(endpoints []*clusterpb.NodeEndpoint) (list []*clusterpb.NodeEndpoint) {
	for _, e := range endpoints {
		list = append(list, &clusterpb.NodeEndpoint{Id: e.GetId(), NetworkId: e.GetNetworkId(), Addresses: e.GetAddresses(), AllocatedAt: e.GetAllocatedAt()})
	}
	return list
}
