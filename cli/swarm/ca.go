package swarm

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	controlpb "github.com/muster/muster/proto/control/v1"
)

type caOptions struct {
	rotate, detach, quiet bool
	timeout               time.Duration
	cert, key             []byte
	settings              settings
}

func newCACommand(env *command.Env) *cobra.Command {
	opts := new(caOptions)
	cmd := &cobra.Command{
		Use:   "ca [OPTIONS]",
		Short: "Show or rotate the root certificate",
		Long: `Show the root certificate, or rotate it and wait until all connected nodes trust only the new one.

Exit status:
    0  shown or rotated; with --detach, started
    1  rejected or failed
    2  invalid flag, argument or value; nothing was changed
    5  timed out; the rotation continues in the background
  130  interrupted; the rotation continues in the background`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.check(cmd.Flags().Changed); err != nil {
				return err
			}
			return runCA(cmd.Context(), env, opts)
		},
	}
	fs := cmd.Flags()
	flags.On(fs, &opts.rotate, "rotate", "", "rotate the root CA, all node certificates and the join tokens")
	flags.Var(fs, "ca-cert", "", "root certificate to rotate to (default a newly generated certificate)", pemFile(), flags.Into(&opts.cert))
	flags.Var(fs, "ca-key", "", "private key of --ca-cert", pemFile(), flags.Into(&opts.key))
	flags.On(fs, &opts.detach, "detach", "d", "do not wait for the rotation to finish")
	flags.On(fs, &opts.quiet, "quiet", "q", "suppress progress output")
	flags.Var(fs, "timeout", "", "maximum time to wait for the rotation; 0 is unlimited", flags.Limit, flags.Into(&opts.timeout))
	opts.settings.addSigningFlags(fs)
	return cmd
}

func (o *caOptions) check(given func(flag string) bool) error {
	for _, flag := range []string{"ca-cert", "ca-key", "cert-expiry", "external-ca", "timeout"} {
		if given(flag) && !o.rotate {
			return command.Misusef("--%s requires --rotate", flag)
		}
	}
	switch signer := given("ca-key") || given("external-ca"); {
	case signer && o.cert == nil:
		return command.Misusef("--ca-key and --external-ca require --ca-cert, the root certificate that they sign for")
	case !signer && o.cert != nil:
		return command.Misusef("--ca-cert requires --ca-key or --external-ca to sign certificates")
	}
	return nil
}

func runCA(ctx context.Context, env *command.Env, opts *caOptions) error {
	conn, err := env.Control()
	if err != nil {
		return err
	}
	r := rotation{env: env, cluster: controlpb.NewClusterServiceClient(conn), nodes: controlpb.NewNodeServiceClient(conn)}
	if opts.rotate {
		if err := r.start(ctx, opts); err != nil || opts.detach {
			return err
		}
		if err := r.await(ctx, opts.timeout, opts.quiet); err != nil {
			return err
		}
	}
	c, err := r.read(ctx)
	if err != nil {
		return err
	}
	if c.GetRootRotation() != nil && !opts.quiet {
		p, err := r.progress(ctx)
		if err != nil {
			return err
		}
		env.Warn("this root certificate is being rotated; " + p.String())
	}
	fmt.Fprintf(env.Out, "%s", c.GetRootCa())
	return nil
}
