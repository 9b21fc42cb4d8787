package command

import (
	"github.com/muster/muster/cli/contexts"
	"github.com/muster/muster/cli/endpoint"
)

// DefaultHost is the local daemon's socket.
const DefaultHost = endpoint.Unix + "://" + endpoint.DefaultSocket

// The environment variables that select a cluster, in order of precedence.
const (
	contextDataVar = "MUSTER_CONTEXT_DATA"
	contextVar     = "MUSTER_CONTEXT"
	hostVar        = "MUSTER_HOST"
)

// Contexts returns the user's stored contexts.
func (e *Env) Contexts() contexts.Store { return contexts.Open(e.Getenv) }

// Override returns the name of the flag or variable that overrides "context use", or "".
func (e *Env) Override() string {
	switch {
	case e.Host != "":
		return "--host"
	case e.Context != "":
		return "--context"
	}
	for _, name := range []string{contextDataVar, contextVar, hostVar} {
		if e.Getenv(name) != "" {
			return name
		}
	}
	return ""
}

// Selected returns the context that commands use. A context that is not stored is named after its
// flag or variable, in parentheses. An invalid selection is an error, because falling back to the
// next source would send the command to another cluster.
func (e *Env) Selected() (contexts.Context, error) {
	switch source := e.Override(); source {
	case "--host":
		if e.Context != "" {
			return contexts.Context{}, Misusef("--host and --context cannot be used together")
		}
		return hostContext(source, e.Host)
	case "--context":
		return e.Contexts().Get(e.Context)
	case contextDataVar:
		c, err := contexts.Parse([]byte(e.Getenv(source)))
		if err != nil {
			return c, Misusef("%s: %w", source, err)
		}
		c.Name = "(" + source + ")"
		return c, nil
	case contextVar:
		return e.Contexts().Get(e.Getenv(source))
	case hostVar:
		return hostContext(source, e.Getenv(source))
	}
	name, err := e.Contexts().Current()
	if err != nil {
		return contexts.Context{}, err
	}
	return e.Contexts().Get(name)
}

func hostContext(source, host string) (contexts.Context, error) {
	to, err := endpoint.Parse(host)
	if err != nil {
		return contexts.Context{}, Misusef("%s %q: %w", source, host, err)
	}
	return contexts.Context{Name: "(" + source + ")", Hosts: []endpoint.Endpoint{to}}, nil
}
