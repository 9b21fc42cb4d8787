package protect

import (
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// TaskGroups is like [state.VolumeGroups], but ignores standalone containers. Only an admin's snapshot extends to their
// volumes. Otherwise an admin's container would block the snapshots of the users whose volume it mounts.
func TaskGroups(st *state.State, n *clusterpb.Node) map[string][]string {
	n = proto.CloneOf(n)
	for _, v := range n.GetVolumes() {
		v.ContainerGroup = ""
	}
	return state.VolumeGroups(st, n)
}
