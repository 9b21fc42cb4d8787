package port

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// ConflictCheck is the name of the node check that detects published ports already in use by a host process. The
// resulting node warning starts with this name and lists those ports.
const ConflictCheck = "published port"

// Conflicts reports whether the node's warnings list port k as in use by a host process.
func Conflicts(n *clusterpb.Node, k Key) bool {
	return slices.ContainsFunc(n.GetDescription().GetWarnings(), func(warning string) bool {
		list, ok := strings.CutPrefix(warning, ConflictCheck+": ")
		return ok && slices.Contains(strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(" ,:;", r) }), k.String())
	})
}
