package desired

import (
	"fmt"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
)

// DropInvalidNodes returns the Want without its invalid nodes, and an error for each invalid node. One node's bad data
// therefore affects only that node.
func DropInvalidNodes(w *Want) (*Want, []error) {
	var bad []error
	s := *w
	s.Nodes = make([]Node, 0, len(w.Nodes))
	seen := make(map[uint32]string, len(w.Nodes)+1)
	seen[w.Self.Index] = w.Self.ID
	for _, n := range w.Nodes {
		if err := w.validateNode(n); err != nil {
			bad = append(bad, err)
			if n.Underlay.IsValid() && n.Underlay.Unmap().Is4() != w.Self.Underlay.Unmap().Is4() {
				s.OtherFamily = append(s.OtherFamily, n)
			}
			continue
		}
		if other, ok := seen[n.Index]; ok {
			bad = append(bad, fmt.Errorf("nodes %s and %s both have index %d: %w", other, n.ID, n.Index, errdefs.ErrInvalidArgument))
			continue
		}
		seen[n.Index] = n.ID
		s.Nodes = append(s.Nodes, n)
	}
	if len(bad) == 0 {
		return w, nil
	}
	return &s, bad
}

// validateNode rejects an invalid node.
func (w *Want) validateNode(n Node) error {
	switch {
	case n.Index < 1 || n.Index > reserved.MaxNodeIndex:
		return fmt.Errorf("node %s: index %d is not in 1 to %d: %w", n.ID, n.Index, reserved.MaxNodeIndex, errdefs.ErrInvalidArgument)
	case !n.Underlay.IsValid():
		return fmt.Errorf("node %s: no data-path address: %w", n.ID, errdefs.ErrInvalidArgument)
	case n.Underlay.Unmap().Is4() != w.Self.Underlay.Unmap().Is4():
		return fmt.Errorf("node %s: data-path address %s is in a different address family than this node's %s: %w",
			n.ID, n.Underlay, w.Self.Underlay, errdefs.ErrInvalidArgument)
	}
	return nil
}

// Validate returns an error if the Want cannot be converted to kernel state.
func Validate(w *Want) error {
	if err := w.validateNode(w.Self); err != nil {
		return err
	}
	for _, p := range w.Ports {
		if !canPublish(p.Protocol) {
			return fmt.Errorf("published port %d: protocol %d is not TCP, UDP or SCTP: %w", p.Published, p.Protocol, errdefs.ErrInvalidArgument)
		}
	}
	return nil
}

// canPublish reports whether ports of the IP protocol can be published.
func canPublish(protocol byte) bool {
	return protocol == unix.IPPROTO_TCP || protocol == unix.IPPROTO_UDP || protocol == unix.IPPROTO_SCTP
}
