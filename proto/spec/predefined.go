package spec

import (
	"maps"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// validatePredefined rejects settings that are unavailable to a task without its own address.
func validatePredefined(s *clusterpb.ServiceSpec) error {
	t := s.GetTask()
	name := network.Instead(t)
	if name == "" {
		return nil
	}
	if len(t.GetNetworks()) > 1 {
		return invalid("network %s cannot be combined with other networks", name)
	}
	if a := t.GetNetworks()[0]; len(a.GetAliases())+len(a.GetAddresses()) > 0 {
		return invalid("network %s: a service cannot have an alias or an address on this network", name)
	}
	main := pod.Main(t)
	switch {
	case len(s.GetAllowFrom()) > 0:
		return invalid("callers cannot be allowed for a service with network %s: it has no address on that network", name)
	case name == network.None && len(s.GetPorts()) > 0:
		return invalid(`ports cannot be published with network "none": the tasks are unreachable`)
	case name == network.None && isNetworkCheck(main.GetReadiness()):
		return invalid(`an HTTP or TCP readiness check needs a network; with network "none", use a command`)
	case name == network.None && isNetworkCheck(main.GetHealth()):
		return invalid(`an HTTP or TCP health check needs a network; with network "none", use a command`)
	case name == network.None && slices.ContainsFunc([]*clusterpb.HealthCheck{main.GetStartup(), main.GetPostStart().GetAction(), main.GetPreStop().GetAction()}, isNetworkCheck):
		return invalid(`an HTTP or TCP startup check or hook needs a network; with network "none", use a command`)
	case name == network.Host && len(s.GetPorts()) > 0:
		return invalid(`ports cannot be published with network "host": the tasks already listen on the node's ports`)
	}
	if name == network.Host {
		for _, key := range slices.Sorted(maps.Keys(t.GetSysctls())) {
			if strings.HasPrefix(key, "net.") {
				return invalid(`sysctl %s: cannot be set with network "host": it would change the node's setting`, key)
			}
		}
	}
	return nil
}

// isNetworkCheck reports whether a check connects to the task from its node.
func isNetworkCheck(h *clusterpb.HealthCheck) bool {
	return h.GetHttp() != "" || h.GetTcp() != 0 || h.GetGrpc() != ""
}
