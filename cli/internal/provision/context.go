package provision

import (
	"slices"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/sshconn"
)

// indexOfHost returns the index of the ssh endpoint with the target's host and port, or -1.
func indexOfHost(hosts []endpoint.Endpoint, t sshconn.Target) int {
	return slices.IndexFunc(hosts, func(e endpoint.Endpoint) bool {
		stored, _ := sshconn.Parse(e.Addr)
		return e.Scheme == endpoint.SSH && stored.Host == t.Host && stored.Port == t.Port
	})
}

// addToContext stores a manager and its cluster's ID in the named context, if that is a stored ssh context.
func addToContext(env *command.Env, name, clusterID string, h *host) {
	c, err := env.Contexts().Get(name)
	if err != nil || c.Hosts[0].Scheme != endpoint.SSH {
		return
	}
	t := h.target
	t.Sudo, c.Cluster = h.facts.sudo, clusterID
	if indexOfHost(c.Hosts, t) < 0 {
		c.Hosts = append(c.Hosts, endpoint.Endpoint{Scheme: endpoint.SSH, Addr: t.String()})
	}
	if err := env.Contexts().Put(c); err != nil {
		env.Warn("context " + name + " was not updated: " + command.Text(err))
	}
}
