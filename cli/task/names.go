package task

import (
	"context"
	"fmt"

	"github.com/muster/muster/client"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
)

// Names maps IDs to human-readable names. The zero value shows IDs.
type Names struct {
	nodes   map[string]string
	resolve bool
	// warned are the nodes that report warnings.
	warned []*clusterpb.Node
}

// Resolve fetches the node names from the cluster.
func Resolve(ctx context.Context, api controlpb.NodeServiceClient) (Names, error) {
	nodes, err := client.ListNodes(ctx, api)
	if err != nil {
		return Names{}, fmt.Errorf("list nodes: %w", err)
	}
	n := Names{nodes: make(map[string]string), resolve: true}
	for _, v := range nodes {
		n.nodes[v.GetNode().GetId()] = v.GetNode().GetDescription().GetHostname()
		if len(v.GetNode().GetDescription().GetWarnings()) > 0 {
			n.warned = append(n.warned, v.GetNode())
		}
	}
	return n, nil
}

// Node is a node's host name, or its id when it has none or is gone.
func (n Names) Node(node string) string {
	if name := n.nodes[node]; name != "" {
		return name
	}
	return id.Short(node)
}

// Task returns a task's display name: SERVICE.SLOT, or SERVICE.NODE for a global service.
func (n Names) Task(t *clusterpb.Task) string {
	service := t.GetServiceName()
	if !n.resolve || service == "" {
		service = t.GetServiceId()
	}
	name := service + "." + pod.Slot(t)
	if t.GetCanary() {
		name += " (canary)"
	}
	return name
}
