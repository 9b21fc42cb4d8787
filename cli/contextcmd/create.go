package contextcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/sshcontext"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/convert/flags"
)

// edits holds the flags that set parts of a context.
type edits struct {
	description *string
	hosts       []endpoint.Endpoint
	ca          string
	credential  contexts.Credential
}

func (e *edits) addFlags(env *command.Env, fs *pflag.FlagSet) {
	file := flags.Kind[string]{Name: "file", Parse: func(path string) (string, error) { return readFile(env, path) }}
	flags.Var(fs, "description", "", "description of the context", flags.Text, func(s string) { e.description = &s })
	addEndpointFlag(fs, &e.hosts, "tcp://HOST[:PORT] or ssh://[USER@]HOST of a manager, or a single unix:// host")
	flags.Var(fs, "ca", "", "root certificate of the cluster, for tcp://", file, flags.Into(&e.ca))
	flags.Var(fs, "token-file", "", "file with a user's token, or - for standard input", file, flags.Into(&e.credential.Token))
	flags.Var(fs, "cert", "", "a user's certificate, instead of a token", file, flags.Into(&e.credential.Certificate))
	flags.Var(fs, "key", "", "private key of the certificate", file, flags.Into(&e.credential.Key))
}

func addEndpointFlag(fs *pflag.FlagSet, hosts *[]endpoint.Endpoint, usage string) {
	flags.Repeatable(flags.Var(fs, "endpoint", "", usage, flags.Kind[endpoint.Endpoint]{Name: "url", Parse: endpoint.Parse}, flags.Append(hosts)))
}

func (e *edits) apply(c *contexts.Context) error {
	if e.description != nil {
		c.Description = *e.description
	}
	if len(e.hosts) > 0 {
		if !c.IsTCP() { // the new hosts may be in another cluster
			c.Cluster = ""
		}
		c.Hosts, c.Managers = e.hosts, nil
	}
	if e.ca != "" {
		c.CA = e.ca
	}
	if e.credential != (contexts.Credential{}) {
		c.Credential = e.credential
	}
	if err := c.Validate(); err != nil {
		return command.Misusef("%w", err)
	}
	return nil
}

// readFile returns the text of a small file, or of standard input for "-".
func readFile(env *command.Env, path string) (string, error) {
	data, err := command.ReadTextInput(env, path, contexts.MaxSize)
	content := strings.TrimSpace(string(data))
	if err == nil && (content == "" || len(data) > contexts.MaxSize) {
		err = fmt.Errorf("the file must be neither empty nor larger than %d KiB", contexts.MaxSize>>10)
	}
	return content, err
}

func newCreateCommand(env *command.Env) *cobra.Command {
	var e edits
	cmd := &cobra.Command{
		Use:   "create [OPTIONS] CONTEXT",
		Short: "Create a context",
		Args:  command.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(e.hosts) == 0 {
				return command.Misusef("--endpoint is required: specify the cluster's address")
			}
			c := contexts.Context{Name: args[0]}
			if err := e.apply(&c); err != nil {
				return err
			}
			return save(env, contexts.Store.Create, c)
		},
	}
	e.addFlags(env, cmd.Flags())
	return cmd
}

// save stores a context and prints its name.
func save(env *command.Env, put func(contexts.Store, contexts.Context) error, c contexts.Context) error {
	err := put(env.Contexts(), c)
	if err == nil {
		fmt.Fprintln(env.Out, c.Name)
	}
	return err
}

func newUpdateCommand(env *command.Env) *cobra.Command {
	var (
		e     edits
		parts clusterParts
	)
	cmd := &cobra.Command{
		Use:   "update [OPTIONS] CONTEXT",
		Short: "Update a context",
		Args:  command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := env.Contexts().Get(args[0])
			if err != nil {
				return err
			}
			if err := e.apply(&c); err != nil {
				return err
			}
			if err := refresh(cmd.Context(), env, &c, parts); err != nil {
				return err
			}
			return save(env, contexts.Store.Put, c)
		},
	}
	e.addFlags(env, cmd.Flags())
	flags.On(cmd.Flags(), &parts.ca, "refresh-ca", "", "fetch the cluster's current root certificate, after a rotation")
	flags.On(cmd.Flags(), &parts.hosts, "refresh-endpoints", "", "fetch the addresses of the cluster's current managers")
	return cmd
}

// refresh fetches the selected parts from the cluster. The connection is verified with the context's old settings.
func refresh(ctx context.Context, env *command.Env, c *contexts.Context, parts clusterParts) error {
	if !parts.ca && !parts.hosts {
		return nil
	}
	if !c.IsTCP() && (parts.ca || c.Hosts[0].Scheme != endpoint.SSH) {
		return command.Misusef("context %s points to %s: only a context with tcp:// hosts can be refreshed, or the endpoints of one with ssh:// hosts", c.Name, c.Hosts[0])
	}
	conn, err := command.Connect(ctx, env, *c)
	if err != nil {
		return err
	}
	defer conn.Close()
	if c.IsTCP() {
		return parts.fetch(ctx, conn, c)
	}
	return sshcontext.Refresh(ctx, conn, env.Contexts(), c)
}
