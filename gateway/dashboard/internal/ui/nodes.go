package ui

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// SortedNodes returns Nodes, ordered by name.
func (s *Subject) SortedNodes() (nodes []*clusterpb.Node) {
	for _, v := range s.Nodes {
		nodes = append(nodes, v.GetNode())
	}
	slices.SortFunc(nodes, func(a, b *clusterpb.Node) int {
		return cmp.Or(CompareNames(lifecycle.NodeName(a), lifecycle.NodeName(b)), cmp.Compare(a.GetId(), b.GetId()))
	})
	return nodes
}

// SelectedNode returns the node whose ID is the "node" parameter, which the template "node-filter" sets. It returns nil
// if the parameter is empty.
func (s *Subject) SelectedNode(r *Request) (*clusterpb.Node, error) {
	nodeID := r.Param("node")
	if nodeID != "" && s.Nodes[nodeID] == nil {
		return nil, fmt.Errorf("no node %s: %w", text.Quote(nodeID), errdefs.ErrNotFound)
	}
	return s.Nodes[nodeID].GetNode(), nil
}
