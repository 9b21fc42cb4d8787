// Package device defines device names and determines which devices a node has.
//
// A device is a path in /dev, or VENDOR/CLASS=NAME of the Container Device Interface
// (https://github.com/cncf-tags/container-device-interface). If several tasks list a device by name, they share the
// device. For exclusive use, a task must reserve the device as a generic resource.
package device

import (
	"slices"
	"strings"

	"tags.cncf.io/container-device-interface/pkg/parser"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// All is the conventional CDI name for all devices of a kind.
const All = "all"

// IsCDI reports whether name is VENDOR/CLASS=NAME.
func IsCDI(name string) bool { return parser.IsQualifiedName(name) }

// IsPath reports whether name is below /dev.
func IsPath(name string) bool { return strings.HasPrefix(name, "/dev/") }

// Named returns the devices that a task's containers list by name.
func Named(t *clusterpb.TaskSpec) (names []string) {
	for _, c := range t.GetContainers() {
		for _, d := range c.GetDevices() {
			names = append(names, d.GetPath())
		}
	}
	return names
}

// Reserved returns the devices among the generic resources that a task was given.
func Reserved(t *clusterpb.Task) (names []string) {
	for _, r := range t.GetGeneric() {
		for _, name := range r.GetNames() {
			if IsPath(name) {
				names = append(names, name)
			} else if cdi := r.GetKind() + "=" + name; IsCDI(cdi) {
				names = append(names, cdi)
			}
		}
	}
	return names
}

// Missing checks the devices that a task lists by name, and returns those that are known to be absent from the
// node.
func Missing(t *clusterpb.TaskSpec, n *clusterpb.Node) []string {
	return slices.DeleteFunc(Named(t), func(name string) bool { return mayHave(n.GetDescription().GetDevices(), name) })
}

// mayHave reports whether a node may have the named device, given the node's NodeDescription.devices. It
// returns true if that list is inconclusive. The node then checks for the device when it prepares the task.
func mayHave(listed []string, name string) bool {
	return len(listed) == 0 || slices.ContainsFunc(listed, func(have string) bool {
		rest, hasPrefix := strings.CutPrefix(have, name)
		found := hasPrefix && (rest == "" || strings.HasPrefix(rest, "/")) // the device, or a directory of devices
		return found || strings.HasSuffix(have, "/") && strings.HasPrefix(name, have)
	})
}
