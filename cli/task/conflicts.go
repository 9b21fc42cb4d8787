package task

import (
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
)

// listedNodes is the maximum number of nodes listed in a warning.
const listedNodes = 5

// portConflicts returns a warning for each task port on which a host process also listens.
func portConflicts(tasks []*clusterpb.Task, nodes []*clusterpb.Node) (warnings []string) {
	// An ingress-mode port is published on all nodes, so its nodeID is empty.
	type place struct {
		key    port.Key
		nodeID string
	}
	keys, published := make(map[port.Key]bool), make(map[place]bool)
	for _, t := range tasks {
		if !lifecycle.Wanted(t) {
			continue
		}
		for _, p := range t.GetPorts() {
			if port.IsMeshed(p) {
				keys[port.Of(p)], published[place{port.Of(p), ""}] = true, true
			}
		}
		for _, p := range t.GetStatus().GetHostPorts() {
			keys[port.Of(p)], published[place{port.Of(p), t.GetNodeId()}] = true, true
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(keys), port.Key.Compare) {
		var names []string
		for _, n := range nodes {
			if (published[place{key, ""}] || published[place{key, n.GetId()}]) && lifecycle.Connected(n) && port.Conflicts(n, key) {
				names = append(names, command.Printable(lifecycle.NodeName(n)))
			}
		}
		if slices.Sort(names); len(names) > 0 {
			warnings = append(warnings, fmt.Sprintf(`published port %s is also in use by a process on node %s; see "muster node why %s"`,
				key, text.List(names, listedNodes), names[0]))
		}
	}
	return warnings
}
