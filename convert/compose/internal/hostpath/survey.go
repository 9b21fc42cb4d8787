package hostpath

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
)

// survey sorts the names of some nodes by their report on a path.
type survey struct {
	found, missing []string
	// down are not connected. unknown are connected but have not reported, like a node of an older release.
	down, unknown []string
	// unmounted describes a file system that is missing on the way to the path, and empty an empty parent directory.
	unmounted, empty string
}

// isAbsent reports whether there are nodes, and each has reported that the path is missing.
func (s survey) isAbsent() bool {
	return len(s.missing) > 0 && len(s.found)+len(s.down)+len(s.unknown) == 0
}

// IsAbsent reports whether there are nodes that meet the constraints, and each has reported that a path is missing.
func IsAbsent(host string, constraints []constraint.Constraint, hosts project.Hosts) bool {
	return query{Source: &Source{Host: host}, hosts: hosts}.survey(Mount{Constraints: constraints}).isAbsent()
}

// isEligible reports whether a node meets the constraints of any of the mounts.
func isEligible(n project.HostPaths, mounts []Mount) bool {
	return slices.ContainsFunc(mounts, func(m Mount) bool { return constraint.MatchAll(m.Constraints, n.Node) })
}

// survey covers the nodes that are eligible for the mounts.
func (q query) survey(mounts ...Mount) (s survey) {
	for _, n := range q.hosts.Nodes {
		if !isEligible(n, mounts) {
			continue
		}
		name, missing := lifecycle.NodeName(n.Node), n.Missing[q.Host]
		switch {
		case !n.Reported && !lifecycle.Connected(n.Node):
			s.down = append(s.down, name)
		case !n.Reported:
			s.unknown = append(s.unknown, name)
		case missing == nil && path.IsAbs(q.Host):
			s.found = append(s.found, name)
		default:
			s.missing = append(s.missing, name)
		}
		if at := missing.GetUnmounted(); at != "" {
			s.unmounted = fmt.Sprintf("%s is not mounted on node %s", at, name)
		}
		if parent := missing.GetEmptyParent(); parent != "" && !slices.Contains(strings.Fields(emptyByDefault), parent) {
			s.empty = fmt.Sprintf("%s is empty on node %s", parent, name)
		}
	}
	return s
}
