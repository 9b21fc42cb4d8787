package contextcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/convert/flags"
	accesspb "github.com/muster/muster/proto/access/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/oidc"
	"github.com/muster/muster/proto/userkey"
)

type exportOptions struct {
	user  string
	oidc  bool
	ci    bool
	ttl   *durationpb.Duration
	hosts []endpoint.Endpoint
}

func newExportCommand(env *command.Env) *cobra.Command {
	var o exportOptions
	cmd := &cobra.Command{
		Use:   "export [OPTIONS] CONTEXT [FILE|-]",
		Short: "Export a context to a file, or create one for a user",
		Long: "Write a context with its credential to a new file, CONTEXT.mustercontext by default, or to standard output (-). " +
			"With --user, --oidc or --ci, export a new context for the cluster that this command connects to, without storing it locally.",
		Args: cobra.MatchAll(command.MinArgs(1), command.MaxArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(contexts.CheckName(args[0]), o.check()); err != nil {
				return err
			}
			path := args[0] + ".mustercontext"
			if len(args) > 1 {
				path = args[1]
			}
			return writeNew(env, path, func(w io.Writer) error { return o.export(cmd.Context(), env, args[0], w) })
		},
	}
	fs := cmd.Flags()
	flags.Var(fs, "user", "", "create a context with a new token for this user", flags.Name, flags.Into(&o.user))
	flags.Default(flags.Var(fs, "ttl", "", "validity period of the new token", flags.AtLeast(time.Second), flags.Into(&o.ttl)), "720h")
	flags.On(fs, &o.oidc, "oidc", "", `create a context without a credential, for "muster auth login"`)
	flags.On(fs, &o.ci, "ci", "", `create a context without a credential, for "muster auth login --ci"`)
	addEndpointFlag(fs, &o.hosts, "tcp://HOST[:PORT] to put into a new context instead of the managers' addresses")
	return cmd
}

func (o exportOptions) check() error {
	switch {
	case o.user != "" && o.oidc:
		return command.Misusef("--user and --oidc cannot be used together")
	case o.ci && (o.user != "" || o.oidc):
		return command.Misusef("--ci cannot be used with --user or --oidc")
	case o.user == "" && o.ttl != nil:
		return command.Misusef("--ttl requires --user")
	case !o.createsContext() && len(o.hosts) > 0:
		return command.Misusef("--endpoint requires --user, --oidc or --ci")
	}
	return nil
}

func (o exportOptions) createsContext() bool { return o.user != "" || o.oidc || o.ci }

// writeNew opens the file before it calls write, so that no token is created if the file cannot be written.
func writeNew(env *command.Env, path string, write func(io.Writer) error) error {
	if path == "-" {
		return write(env.Out)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s already exists: specify another file, or remove it", path)
	}
	if err != nil {
		return err
	}
	if err := cmp.Or(write(f), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	fmt.Fprintln(env.Out, path)
	return nil
}

func (o exportOptions) export(ctx context.Context, env *command.Env, name string, w io.Writer) error {
	c, err := o.find(ctx, env, name)
	if err != nil {
		return err
	}
	data, err := c.Marshal()
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}

// find returns the stored context. With --user, --oidc or --ci, it builds a new context instead.
func (o exportOptions) find(ctx context.Context, env *command.Env, name string) (c contexts.Context, _ error) {
	if !o.createsContext() {
		return env.Contexts().Get(name)
	}
	conn, err := env.Control()
	if err != nil {
		return c, err
	}
	cluster, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return c, err
	}
	if o.oidc && cluster.GetCluster().GetSpec().GetOidc() == nil {
		return c, oidc.ErrNoProvider
	}
	c = contexts.Context{Hosts: o.hosts, Cluster: cluster.GetCluster().GetId()}
	parts := clusterParts{ca: true, hosts: len(o.hosts) == 0, overHTTPS: cluster.GetCluster().GetSpec().GetApiOverHttps()}
	if err := parts.fetch(ctx, conn, &c); err != nil {
		return c, err
	}
	if parts.hosts && parts.overHTTPS {
		warnOfMissingProxy(ctx, env, conn)
	}
	if err := c.Validate(); err != nil || o.user == "" {
		return c, err
	}
	token := userkey.NewToken()
	added, err := accesspb.NewUserServiceClient(conn).AddCredential(ctx, &accesspb.AddCredentialRequest{
		User: o.user, Id: token.ID(), Kind: clusterpb.Credential_KIND_TOKEN, Description: "context " + name, Ttl: o.ttl,
	})
	c.Credential = contexts.Credential{Token: token.Secret(), User: o.user, Expires: added.GetCredential().GetExpiresAt().AsTime()}
	return c, err
}

func newImportCommand(env *command.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "import CONTEXT FILE|-",
		Short: "Import an exported context",
		Args:  command.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error {
			data, err := readFile(env, args[1])
			if err != nil {
				return err
			}
			c, err := contexts.Parse([]byte(data))
			if err != nil {
				return command.Misusef("%s: %w", args[1], err)
			}
			c.Name = args[0]
			return save(env, contexts.Store.Create, c)
		},
	}
}
