package docker

import (
	"cmp"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/role"
)

// EngineVersion is the Docker release that corresponds to muster's newest Engine API version. Tools compare this
// value with Docker's release numbers to choose features, so reporting muster's own version would mislead them.
const EngineVersion = "28.3.0+muster"

// Node is a node, with the images it holds.
type Node struct {
	ID string
	swarm.Meta
	Spec          NodeSpec
	Description   NodeDescription
	Status        NodeStatus
	ManagerStatus *swarm.ManagerStatus `json:",omitempty"`
	Images        []NodeImage          `json:",omitempty"`
}

// NodeSpec is the user-defined configuration of a node.
type NodeSpec struct {
	swarm.NodeSpec
	Taints []string `json:",omitempty"`
}

// NodeDescription is the information that a node reports about itself. Other nodes connect to the addresses listed
// here.
type NodeDescription struct {
	swarm.NodeDescription
	Engine                            EngineDescription
	Kernel                            string `json:",omitempty"`
	ControlAddr, DataAddr, GossipAddr string `json:",omitempty"`
}

// EngineDescription describes the node's container engine.
type EngineDescription struct {
	swarm.EngineDescription
	ContainerdVersion string `json:",omitempty"`
	// MusterVersion is set only in Engine API responses, because there EngineVersion holds the equivalent
	// Docker version.
	MusterVersion string `json:",omitempty"`
}

// NodeStatus is the observed state of a node. Gossip is its state according to membership gossip.
type NodeStatus struct {
	swarm.NodeStatus
	Since  *time.Time `json:",omitempty"`
	Gossip string     `json:",omitempty"`
}

// NodeImage is an image that a node holds; Size is in bytes.
type NodeImage struct {
	Name, Digest string
	Size         int64
}

// NodeOf returns v in Docker's shape.
func NodeOf(v *controlpb.NodeView) Node {
	n := v.GetNode()
	out := Node{
		ID:   n.GetId(),
		Meta: meta(n),
		Spec: NodeSpec{
			NodeSpec: swarm.NodeSpec{
				Annotations:  swarm.Annotations{Name: n.GetSpec().GetName(), Labels: labels(n.GetSpec().GetLabels())},
				Role:         Role(role.Desired(n)),
				Availability: cmp.Or(word[swarm.NodeAvailability](n.GetSpec().GetAvailability(), "AVAILABILITY_"), swarm.NodeAvailabilityActive),
			},
			Taints: n.GetSpec().GetTaints(),
		},
		Description: nodeDescription(n.GetDescription()),
		Status:      nodeStatus(v),
	}
	if n.GetRole() == role.Manager {
		out.ManagerStatus = &swarm.ManagerStatus{
			Leader:       v.GetLeader(),
			Reachability: cmp.Or(word[swarm.Reachability](v.GetManager(), "REACHABILITY_"), swarm.ReachabilityUnknown),
			Addr:         n.GetDescription().GetControlAddr(),
		}
	}
	for _, i := range n.GetImages() {
		out.Images = append(out.Images, NodeImage{i.GetName(), i.GetDigest(), i.GetSizeBytes()})
	}
	return out
}

// Role is the name of a role; a node that has none yet is a worker.
func Role(r clusterpb.NodeRole) swarm.NodeRole {
	if r == clusterpb.NodeRole_NODE_ROLE_MANAGER {
		return swarm.NodeRoleManager
	}
	return swarm.NodeRoleWorker
}

func nodeDescription(d *clusterpb.NodeDescription) NodeDescription {
	return NodeDescription{
		NodeDescription: swarm.NodeDescription{
			Hostname:  d.GetHostname(),
			Platform:  swarm.Platform{Architecture: constraint.Uname(d.GetPlatform().GetArchitecture()), OS: d.GetPlatform().GetOs()},
			Resources: resources(d.GetResources()),
		},
		Engine: EngineDescription{
			EngineDescription: swarm.EngineDescription{EngineVersion: d.GetVersion(), Labels: d.GetLabels()},
			ContainerdVersion: d.GetContainerdVersion(),
		},
		Kernel:      d.GetKernel(),
		ControlAddr: d.GetControlAddr(),
		DataAddr:    d.GetDataAddr(),
		GossipAddr:  d.GetGossipAddr(),
	}
}

func nodeStatus(v *controlpb.NodeView) NodeStatus {
	s := v.GetNode().GetStatus()
	return NodeStatus{
		NodeStatus: swarm.NodeStatus{
			State:   cmp.Or(word[swarm.NodeState](s.GetState(), "STATE_"), swarm.NodeStateUnknown),
			Message: s.GetMessage(),
			Addr:    call.Host(s.GetAddr()), // without a port, because clients append their own
		},
		Since:  at(s.GetSince()),
		Gossip: v.GetGossip(),
	}
}
