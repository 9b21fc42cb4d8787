package storetest

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Ingress creates the ingress network with the given subnets.
func Ingress(subnets ...string) *raftpb.Change {
	return Network(network.Ingress, network.Ingress, subnets...)
}

// Network creates a network with subnets.
func Network(id, name string, subnets ...string) *raftpb.Change {
	return state.CreateNetwork(&raftpb.CreateNetwork{Id: id, Spec: &clusterpb.NetworkSpec{Name: name}, Subnets: subnets})
}

// Networks returns a task spec's attachments to the named networks.
func Networks(names ...string) (list []*clusterpb.AttachmentSpec) {
	for _, name := range names {
		list = append(list, &clusterpb.AttachmentSpec{Network: name})
	}
	return list
}

// Attached returns an ingress attachment with the given addresses, or nil if there are none.
func Attached(addresses ...string) []*clusterpb.Attachment {
	if len(addresses) == 0 {
		return nil
	}
	return []*clusterpb.Attachment{{NetworkId: network.Ingress, Addresses: addresses}}
}
