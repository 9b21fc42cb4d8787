package containers

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/container"
	dockernetwork "github.com/moby/moby/api/types/network"

	"github.com/muster/muster/proto/network"
)

func (v reported) specNetworkMode() string {
	return cmp.Or(network.Instead(v.GetTask().GetSpec()), dockernetwork.NetworkDefault)
}

// exposedPorts skips invalid ports, because an image may declare any string.
func exposedPorts(v view) (list []dockernetwork.Port) {
	for _, written := range slices.Concat(v.GetExposedPorts(), v.GetStandalone().GetSpec().GetExposedPorts()) {
		if p, err := dockernetwork.ParsePort(written); err == nil {
			list = append(list, p)
		}
	}
	return list
}

// ports returns the ports of a running container: those published on its node, and those that its
// image declares. As in Docker, routing mesh ports belong to the service.
func ports(v view) []container.PortSummary {
	list := []container.PortSummary{}
	if !v.running() {
		return list
	}
	list = append(list, v.publishedPorts()...)
	for _, p := range exposedPorts(v) {
		if !slices.ContainsFunc(list, func(published container.PortSummary) bool { return keyOf(published) == p }) {
			list = append(list, container.PortSummary{PrivatePort: p.Num(), Type: string(p.Proto())})
		}
	}
	return list
}

func keyOf(p container.PortSummary) dockernetwork.Port {
	key, _ := dockernetwork.PortFrom(p.PrivatePort, dockernetwork.IPProtocol(p.Type))
	return key
}

// portMap returns [ports] in the format of "docker inspect". An unpublished port maps to null.
func portMap(v view) dockernetwork.PortMap {
	all := make(dockernetwork.PortMap)
	for _, p := range ports(v) {
		bindings := all[keyOf(p)]
		if p.PublicPort != 0 {
			bindings = append(bindings, dockernetwork.PortBinding{HostIP: p.IP, HostPort: strconv.Itoa(int(p.PublicPort))})
		}
		all[keyOf(p)] = bindings
	}
	return all
}
