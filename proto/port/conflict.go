package port

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// ConflictCheck is the name of the node check that finds published ports on which a process
// of the node listens. The node's warning starts with it and lists those ports.
const ConflictCheck = "published port"

// Conflicts reports whether the warnings of a node list k as such a port.
func Conflicts(n *clusterpb.Node, k Key) bool {
	return slices.ContainsFunc(n.GetDescription().GetWarnings(), func(warning string) bool {
		list, ok := strings.CutPrefix(warning, ConflictCheck+": ")
		return ok && slices.Contains(strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(" ,:;", r) }), k.String())
	})
}
