package constraint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/selector"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/rehearsal"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// CheckKey returns InvalidArgument unless key names an attribute of nodes.
func CheckKey(key string) error {
	if knownKey(key) {
		return nil
	}
	return fmt.Errorf("unknown node attribute %s: valid keys are %s: %w", text.Quote(key), knownKeys, errdefs.ErrInvalidArgument)
}

// Lookup is like [Attribute], but distinguishes a missing label from an empty one.
func Lookup(n *clusterpb.Node, key string) (value string, ok bool) {
	if name, is := strings.CutPrefix(key, nodeLabels); is {
		value, ok = n.GetSpec().GetLabels()[name]
		return value, ok
	}
	if name, is := strings.CutPrefix(key, engineLabels); is {
		value, ok = n.GetDescription().GetLabels()[name]
		return value, ok
	}
	value = Attribute(n, key)
	return value, value != ""
}

// Selects reports whether a node matches a selector. The selector uses the same keys as constraints do. Values are
// case-sensitive, and the node's hostname is converted to lower case, as in Kubernetes.
func Selects(s *clusterpb.Selector, n *clusterpb.Node) bool {
	return selector.MatchesFunc(s, func(key string) (string, bool) {
		value, ok := Lookup(n, key)
		if key == keyHostname {
			value = strings.ToLower(value)
		}
		return value, ok
	})
}

// Selected reports whether a node matches one of the placement's node selectors. It also returns true if the placement
// has no selectors.
func Selected(p *clusterpb.Placement, n *clusterpb.Node) bool {
	list := p.GetNodeSelectors()
	return len(list) == 0 || rehearsal.StandsIn(n) || slices.ContainsFunc(list, func(s *clusterpb.Selector) bool { return Selects(s, n) })
}
