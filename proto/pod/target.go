package pod

import (
	"iter"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// MinPrefix is the shortest beginning of an id that names a task, so that a short name
// of a service that is not there is hardly taken for one.
const MinPrefix = 4

// Named returns the tasks, ended ones too, that a user means by TASK or SERVICE[.SLOT].
// The first of these readings that fits any task counts: a task's id or full name, a
// service's name or id, a slot, the beginning of a task's id. The slot of a global service
// is also called by the name that hostname returns for its node.
func Named(tasks iter.Seq[*clusterpb.Task], name string, hostname func(nodeID string) string) []*clusterpb.Task {
	var byID, byService, bySlot, byPrefix []*clusterpb.Task
	for t := range tasks {
		slot, inService := strings.CutPrefix(name, t.GetServiceName()+".")
		switch {
		case name == t.GetId() || inService && name == Name(t):
			byID = append(byID, t)
		case name == t.GetServiceName() || name == t.GetServiceId():
			byService = append(byService, t)
		case inService && (slot == Slot(t) || t.GetSlotNodeId() != "" && slot == hostname(t.GetSlotNodeId())):
			bySlot = append(bySlot, t)
		case len(name) >= MinPrefix && strings.HasPrefix(t.GetId(), name):
			byPrefix = append(byPrefix, t)
		}
	}
	for _, found := range [][]*clusterpb.Task{byID, byService, bySlot} {
		if len(found) > 0 {
			return found
		}
	}
	return byPrefix
}
