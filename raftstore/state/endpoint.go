package state

import (
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// maxEndpoints limits the endpoints of one node, and thus how much state and how many addresses a worker can consume.
const maxEndpoints = 500

// PutEndpoint connects a standalone container of a node to a network.
func PutEndpoint(nodeID string, e *clusterpb.NodeEndpoint) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutEndpoint{PutEndpoint: &raftpb.PutEndpoint{NodeId: nodeID, Endpoint: e}}}
}

// DeleteEndpoint releases an endpoint of a node.
func DeleteEndpoint(nodeID, id string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteEndpoint{DeleteEndpoint: &raftpb.DeleteEndpoint{NodeId: nodeID, Id: id}}}
}

// EndpointsIn yields the endpoints of standalone containers in a network, with their nodes.
func EndpointsIn(s *State, networkID string) iter.Seq2[*clusterpb.Node, *clusterpb.NodeEndpoint] {
	return objectsOf(s).endpointsIn(networkID)
}

func (o *objects) endpointsIn(networkID string) iter.Seq2[*clusterpb.Node, *clusterpb.NodeEndpoint] {
	return func(yield func(*clusterpb.Node, *clusterpb.NodeEndpoint) bool) {
		for n := range o.nodes.with(nodeByEndpoint, networkID) {
			for _, e := range n.GetEndpoints() {
				if e.GetNetworkId() == networkID && !yield(n, e) {
					return
				}
			}
		}
	}
}

// endpointIndex returns the IDs, networks and addresses of a node's endpoints. These three kinds of value have
// different formats and cannot collide, so they share one index.
func endpointIndex(n *clusterpb.Node) (keys []string) {
	for _, e := range n.GetEndpoints() {
		keys = append(append(keys, e.GetId(), e.GetNetworkId()), e.GetAddresses()...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (tx *tx) putEndpoint(p *raftpb.PutEndpoint) error {
	old, ok := tx.nodes.get(p.GetNodeId())
	if !ok {
		return reject(notFound, "node %s is gone", p.GetNodeId())
	}
	if len(p.GetEndpoint().GetNames()) == 0 {
		return reject(invalid, "an endpoint needs a name")
	}
	e := shallow(p.GetEndpoint())
	in, ok := tx.networks.get(e.GetNetworkId())
	if !ok {
		return reject(notFound, "network %s is gone", e.GetNetworkId())
	}
	var replaced *clusterpb.NodeEndpoint
	rest := shallow(old)
	if i := slices.IndexFunc(old.GetEndpoints(), func(o *clusterpb.NodeEndpoint) bool {
		return o.GetContainerId() == e.GetContainerId() && o.GetNetworkId() == e.GetNetworkId()
	}); i >= 0 {
		replaced, rest.Endpoints = old.GetEndpoints()[i], slices.Delete(slices.Clone(old.GetEndpoints()), i, i+1)
		set(tx, &tx.nodes, rest) // frees its addresses
	}
	switch {
	case len(rest.GetEndpoints()) >= maxEndpoints:
		return reject(exhausted, "the node's containers have %d connections to networks of the cluster, which is the limit", maxEndpoints)
	case tx.nodes.has(nodeByEndpoint, e.GetId()):
		return reject(alreadyExists, "endpoint %s exists already", e.GetId())
	case replaced.GetId() == e.GetId():
		e.Addresses = replaced.GetAddresses()
	}
	own, err := tx.ownAddress(in, nil, e.GetAddresses())
	if err != nil {
		return err
	}
	e.AllocatedAt = own.GetAllocatedAt()
	if replaced.GetId() == e.GetId() {
		e.AllocatedAt = replaced.GetAllocatedAt()
	}
	n := shallow(rest)
	e.Addresses, n.Endpoints = own.GetAddresses(), append(slices.Clip(rest.GetEndpoints()), e)
	set(tx, &tx.nodes, n)
	return nil
}

func (tx *tx) deleteEndpoint(d *raftpb.DeleteEndpoint) {
	old, _ := tx.nodes.get(d.GetNodeId())
	if i := slices.IndexFunc(old.GetEndpoints(), func(e *clusterpb.NodeEndpoint) bool { return e.GetId() == d.GetId() }); i >= 0 {
		n := shallow(old)
		n.Endpoints = slices.Delete(slices.Clone(old.GetEndpoints()), i, i+1)
		set(tx, &tx.nodes, n)
	}
}
