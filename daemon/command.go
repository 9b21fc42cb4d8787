package daemon

import (
	"context"
	"fmt"
	"os"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/daemon/program"
	"github.com/muster/muster/ingress/dns"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/tasklog"
)

// NewCommand returns the daemon command.
func NewCommand(version string) *cobra.Command {
	var cfg Config
	var validate bool
	cmd := &cobra.Command{
		Use:   "daemon [OPTIONS]",
		Short: "Run the node daemon",
		Long: `Run the node daemon and its containerd. Once the node is part of a cluster, the daemon also runs the worker, the data plane and, on a manager node, the manager.

Every option can also be set in the environment (MUSTER_STATE_DIR for --state-dir) or in the configuration file (state-dir: DIR). Options take precedence over the environment, and the environment over the file.

SIGTERM stops the daemon. Containers keep running, and the next daemon adopts them.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// The client's --host flag does not apply to the daemon.
			if err := Fill(cmd.LocalNonPersistentFlags(), os.Getenv); err != nil {
				return err
			}
			if err := cfg.Complete(); err != nil {
				return err
			}
			if err := cfg.Metrics.Validate(); err != nil {
				return err
			}
			if _, err := cfg.Dashboard.address(); err != nil {
				return err
			}
			if _, err := cfg.Docker.address(); err != nil {
				return err
			}
			if _, err := cfg.kubeAddress(); err != nil {
				return err
			}
			if validate {
				if _, err := cfg.crunPath(cmd.Context()); err != nil {
					return err
				}
				if _, err := cfg.socketAccess(cmd.Context()); err != nil {
					return err
				}
				fmt.Fprint(cmd.OutOrStdout(), program.Validated(version))
				return nil
			}
			if os.Geteuid() != 0 {
				return fmt.Errorf("the daemon must run as root: it creates namespaces, mounts and network devices: %w", errdefs.ErrPermissionDenied)
			}
			return program.Run(cmd.Context(), func(ctx context.Context, installed program.Installed) error {
				return Run(ctx, cfg, version, installed)
			})
		},
	}
	cfg.AddFlags(cmd.Flags())
	AddFileFlag(cmd.Flags())
	cmd.Flags().BoolVar(&validate, program.ValidateFlag, false, "validate the configuration and exit")
	return cmd
}

// NewLoggerCommand returns the command that writes the logs of all tasks. The daemon starts this process, which keeps
// running after the daemon exits.
func NewLoggerCommand() *cobra.Command {
	var cfg Config
	cmd := &cobra.Command{
		Use:    LoggerCommand,
		Short:  "Write the logs of this node's tasks (run by the daemon)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cfg.Complete(); err != nil {
				return err
			}
			return tasklog.RunLogger(cmd.Context(), tasklog.Config{
				RunDir: cfg.RunDir, StateDir: cfg.StateDir,
				MaxSize: int64(cfg.LogMaxSize), MaxFiles: int(cfg.LogMaxFiles),
				Log: cfg.Logger(),
			})
		},
	}
	cfg.AddFlags(cmd.Flags())
	return cmd
}

// NewResolverCommand returns the command that serves DNS for tasks. The daemon starts this process, which keeps running
// after the daemon exits.
func NewResolverCommand() *cobra.Command {
	var cfg Config
	cmd := &cobra.Command{
		Use:    ResolverCommand,
		Short:  "Serve DNS for this node's tasks (run by the daemon)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cfg.Complete(); err != nil {
				return err
			}
			return dns.Run(cmd.Context(), dns.Config{Socket: resolverSocket(cfg), Log: cfg.Logger()})
		},
	}
	cfg.AddFlags(cmd.Flags())
	return cmd
}

// NewWireguardCommand returns the command that encrypts traffic to other nodes if the kernel has no WireGuard support.
// The daemon starts this process, which keeps running after the daemon exits.
func NewWireguardCommand() *cobra.Command {
	var cfg Config
	cmd := &cobra.Command{
		Use:    WireguardCommand,
		Short:  "Run userspace WireGuard if the kernel has no WireGuard support (run by the daemon)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cfg.Complete(); err != nil {
				return err
			}
			return wireguard.Serve(cmd.Context(), wireguardName(cfg), port.Wireguard, cfg.Logger())
		},
	}
	cfg.AddFlags(cmd.Flags())
	return cmd
}
