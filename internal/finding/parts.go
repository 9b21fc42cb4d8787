package finding

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The limits of Finding.affected. A name is measured in bytes.
const maxParts, maxPartName = 24, 80

// Parts merges lists of names into a value for Finding.affected. If they exceed its limit, the earlier lists take
// precedence. The input may be untrusted.
func Parts(lists ...[]string) (parts []string) {
	for _, name := range slices.Concat(lists...) {
		if name = oneLine(name, maxPartName); len(parts) < maxParts && !slices.Contains(parts, name) {
			parts = append(parts, name)
		}
	}
	slices.Sort(parts)
	return parts
}

// HasNewPart reports whether f affects a part that is not in an earlier report of the same finding, and that [Parts] can
// add to it.
func HasNewPart(f, earlier *clusterpb.Finding) bool {
	return len(Parts(earlier.GetAffected(), f.GetAffected())) > len(earlier.GetAffected())
}
