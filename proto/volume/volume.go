// Package volume contains the volume rules shared by managers, nodes and clients: the meaning of
// options, access rules and the phases of a move.
package volume

import (
	"fmt"
	"strings"

	"github.com/docker/go-units"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// SizeOption is the option that limits a volume on a node's disk, as in Docker.
const SizeOption = "size"

// IsExternal reports whether a volume's data is stored outside the node's own volume directory: on a file server,
// on a device or in another directory that the node mounts.
func IsExternal(s *clusterpb.VolumeSpec) bool { return s.GetOptions()["type"] != "" }

// Limit returns how many bytes a volume may hold; 0 when it has no valid limit.
func Limit(s *clusterpb.VolumeSpec) int64 {
	n, err := units.RAMInBytes(s.GetOptions()[SizeOption])
	if err != nil {
		return 0
	}
	return max(n, 0)
}

// On returns the node's copy of the named volume, or nil. It ignores a copy that the node is still
// receiving.
func On(n *clusterpb.Node, name string) *clusterpb.NodeVolume {
	for _, v := range n.GetVolumes() {
		if v.GetSpec().GetName() == name && v.GetTransfer() == nil {
			return v
		}
	}
	return nil
}

// Word returns the display name of an availability, scope, sharing mode or phase, such as "drain".
// It returns "" for an unspecified value.
func Word(value fmt.Stringer) string {
	_, word, _ := strings.Cut(strings.ToLower(value.String()), "_")
	return strings.TrimPrefix(word, "unspecified")
}
