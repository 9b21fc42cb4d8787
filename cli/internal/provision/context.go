package provision

import (
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/sshcontext"
	"github.com/muster/muster/client/endpoint"
)

// addToContext stores a manager and its cluster's ID in the named context, if that is a stored ssh context.
func addToContext(env *command.Env, name, clusterID string, h *host) {
	c, err := env.Contexts().Get(name)
	if err != nil || c.Hosts[0].Scheme != endpoint.SSH {
		return
	}
	t := h.target
	t.Sudo, c.Cluster = h.facts.sudo, clusterID
	sshcontext.Add(&c, t)
	if err := env.Contexts().Put(c); err != nil {
		env.Warn("context " + name + " was not updated: " + command.Text(err))
	}
}
