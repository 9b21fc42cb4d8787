package client

import (
	"cmp"
	"context"
	"io"
	"net"
	"os"
	"time"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/errtext"
)

// DefaultHost is the local daemon's socket.
const DefaultHost = endpoint.Unix + "://" + endpoint.DefaultSocket

// The environment variables that select a cluster, in order of precedence.
const (
	contextDataVar = "MUSTER_CONTEXT_DATA"
	contextVar     = "MUSTER_CONTEXT"
	hostVar        = "MUSTER_HOST"
)

// Config selects a cluster. The zero value selects the same cluster as the muster command without
// flags: $MUSTER_CONTEXT_DATA, $MUSTER_CONTEXT, $MUSTER_HOST, the current context, and finally the
// local daemon.
type Config struct {
	// Host is the address of a daemon, as for --host: unix://PATH, tcp://HOST[:PORT] or ssh://HOST.
	Host string
	// Context is the name of a stored context, as for --context.
	Context string
	// Identity is the directory of the node certificate presented to a tcp Host. Empty means
	// $MUSTER_IDENTITY, or else DefaultIdentity.
	Identity string
	// Timeout limits the wait for a daemon's first response. Zero means 5 s, or a minute for ssh.
	Timeout time.Duration
	// Version is the client's version. The daemon includes it in the error for an unknown method.
	Version string
	// Notices receives one line when a call has waited for a leader for 2 s, and when the first ssh host of a context
	// is not usable. Nil discards the lines.
	Notices io.Writer

	// Dial connects to a daemon's socket or port. Nil means the host's network.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// SudoPassword returns the password of an account, [USER@]HOST[:PORT], if sudo prompts for it on an ssh host that
	// ends in "?sudo". It is called for each connection. Nil means that such a connection fails.
	SudoPassword func(ctx context.Context, account string) (string, error)
	// Getenv reads an environment variable. Nil means [os.Getenv].
	Getenv func(name string) string
	// Now is the clock that decides whether a credential has expired. Nil means [time.Now].
	Now func() time.Time
}

func (cfg Config) getenv(name string) string {
	if cfg.Getenv == nil {
		return os.Getenv(name)
	}
	return cfg.Getenv(name)
}

func (cfg Config) now() time.Time {
	if cfg.Now == nil {
		return time.Now()
	}
	return cfg.Now()
}

func (cfg Config) notices() io.Writer { return cmp.Or(cfg.Notices, io.Discard) }

// Contexts returns the user's stored contexts.
func (cfg Config) Contexts() contexts.Store { return contexts.Open(cfg.getenv) }

// Override returns the name of the flag or variable that overrides "context use", or "".
func (cfg Config) Override() string {
	switch {
	case cfg.Host != "":
		return "--host"
	case cfg.Context != "":
		return "--context"
	}
	for _, name := range []string{contextDataVar, contextVar, hostVar} {
		if cfg.getenv(name) != "" {
			return name
		}
	}
	return ""
}

// Selected returns the context that cfg selects. A context from outside the store is named after the selecting flag
// or variable, in parentheses. An invalid selection is an error, because falling back to the next source would send
// calls to another cluster.
func (cfg Config) Selected() (contexts.Context, error) {
	switch source := cfg.Override(); source {
	case "--host":
		if cfg.Context != "" {
			return contexts.Context{}, errtext.Invalidf("--host and --context cannot be used together")
		}
		return hostContext(source, cfg.Host)
	case "--context":
		return cfg.Contexts().Get(cfg.Context)
	case contextDataVar:
		c, err := contexts.Parse([]byte(cfg.getenv(source)))
		if err != nil {
			return c, errtext.Invalidf("%s: %w", source, err)
		}
		c.Name = "(" + source + ")"
		return c, nil
	case contextVar:
		return cfg.Contexts().Get(cfg.getenv(source))
	case hostVar:
		return hostContext(source, cfg.getenv(source))
	}
	name, err := cfg.Contexts().Current()
	if err != nil {
		return contexts.Context{}, err
	}
	return cfg.Contexts().Get(name)
}

func hostContext(source, host string) (contexts.Context, error) {
	to, err := endpoint.Parse(host)
	if err != nil {
		return contexts.Context{}, errtext.Invalidf("%s %q: %w", source, host, err)
	}
	return contexts.Context{Name: "(" + source + ")", Hosts: []endpoint.Endpoint{to}}, nil
}
