package flags

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/role"
)

// Availability is whether a node accepts tasks: active, pause (no new tasks) or drain (no tasks).
var Availability = OneOf(Availabilities(), map[string]clusterpb.NodeSpec_Availability{
	"active": clusterpb.NodeSpec_AVAILABILITY_ACTIVE,
	"pause":  clusterpb.NodeSpec_AVAILABILITY_PAUSE,
	"drain":  clusterpb.NodeSpec_AVAILABILITY_DRAIN,
})

// Availabilities returns the valid values of Availability.
func Availabilities() []string { return []string{"active", "pause", "drain"} }

// NodeRole is the role of a node.
var NodeRole = OneOf([]string{"manager", "worker"}, map[string]clusterpb.NodeRole{"manager": role.Manager, "worker": role.Worker})
