package network

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// Alternatives to cluster networks. A spec lists one of them in place of a network, and cannot combine it with
// other networks.
const (
	// Host is the node's own network. The task shares it and has no address of its own.
	Host = "host"
	// None disables networking. The task can reach only itself.
	None = "none"
)

// IsPredefined reports whether name is a built-in network, which exists on every node and is not a
// cluster object.
func IsPredefined(name string) bool { return name == Host || name == None }

// Predefined returns the built-in networks as Network objects, sorted by ID.
func Predefined() []*clusterpb.Network {
	of := func(name string) *clusterpb.Network {
		return &clusterpb.Network{Id: name, Spec: &clusterpb.NetworkSpec{Name: name}}
	}
	return []*clusterpb.Network{of(Host), of(None)}
}

// Instead returns the predefined network that the task uses, or "" if it uses cluster networks.
func Instead(t *clusterpb.TaskSpec) string {
	for _, a := range t.GetNetworks() {
		if IsPredefined(a.GetNetwork()) {
			return a.GetNetwork()
		}
	}
	return ""
}
