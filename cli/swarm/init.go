package swarm

import (
	"context"
	"fmt"
	"io"
	"net/netip"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/addrflag"
	"github.com/muster/muster/cli/internal/provision"
	"github.com/muster/muster/cli/internal/recovery"
	"github.com/muster/muster/cli/internal/unlockkey"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
)

type initOptions struct {
	request  nodepb.InitClusterRequest
	settings settings
	remote   provision.Init
}

func newInitCommand(env *command.Env) *cobra.Command {
	opts := new(initOptions)
	cmd := &cobra.Command{
		Use:   "init [OPTIONS] [USER@HOST[:PORT]]",
		Short: "Create a cluster on this node, or on a host over SSH",
		Long:  initHelp,
		Args:  initArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := opts.parseRemote(cmd, args); err != nil {
				return err
			}
			return runInit(cmd.Context(), env, opts)
		},
	}
	fs, r := cmd.Flags(), &opts.request
	flags.Var(fs, "advertise-addr", "", "address advertised to other nodes (default this host's only address)", addrflag.Node(), flags.Into(&r.AdvertiseAddr))
	flags.Default(flags.Var(fs, "listen-addr", "", "address to listen on", addrflag.Node(), flags.Into(&r.ListenAddr)), "0.0.0.0:2377")
	flags.Var(fs, "data-path-addr", "", "address or interface for data path traffic (default the advertise address)", addrflag.DataPath(), flags.Into(&r.DataPathAddr))
	flags.Default(flags.Var(fs, "data-path-port", "", "UDP port for data path traffic, the same on all nodes", dataPathPort(), flags.Into(&r.DataPathPort)), "4789")
	flags.On(fs, &r.EncryptDataPath, "encrypt-data-path", "", "encrypt traffic between nodes, for published ports and all networks")
	pool := flags.Var(fs, "default-addr-pool", "", "address pool in CIDR format from which subnets are allocated", addrPools(), func(list []string) {
		r.DefaultAddrPools = append(r.DefaultAddrPools, list...)
	})
	flags.Default(pool, spec.DefaultAddrPool)
	flags.Repeatable(pool)
	flags.Default(flags.Var(fs, "default-addr-pool-mask-length", "", "prefix length of each IPv4 subnet allocated from the pool", flags.Int(1, spec.MaxSubnetBits), func(n int64) {
		r.DefaultAddrPoolMaskLength = uint32(n)
	}), "24")
	flags.Default(flags.Var(fs, "availability", "", "node availability: active, pause or drain", flags.Availability, flags.Into(&r.Availability)), "active")
	flags.On(fs, &r.ForceNewCluster, "force-new-cluster", "", `force a new cluster from this manager's state, if any, like "muster swarm recover --force --yes"`)
	opts.remote.AddFrom(fs, "release to install on HOST (default this host's installation, unless HOST has one)")
	opts.remote.AddFirewall(fs)
	flags.Var(fs, "context-name", "", "name of the context for the cluster on HOST (default HOST)", flags.Text, flags.Into(&opts.remote.Context))
	opts.settings.addFlags(fs)
	setHelpDefaults(fs)
	return cmd
}

func runInit(ctx context.Context, env *command.Env, opts *initOptions) error {
	opts.request.Spec = new(clusterpb.ClusterSpec)
	opts.settings.apply(opts.request.Spec)
	if err := spec.ValidateCluster(opts.request.GetSpec()); err != nil {
		return err
	}
	if _, err := spec.NewAddrPools(opts.request.GetDefaultAddrPools(), opts.request.GetDefaultAddrPoolMaskLength()); err != nil {
		return err
	}
	if opts.remote.Target.Host != "" {
		return runRemoteInit(ctx, env, opts)
	}
	local, err := env.Local()
	if err != nil {
		return err
	}
	recovers, err := isRecovery(ctx, local, &opts.request)
	if err != nil {
		return err
	}
	r, err := local.InitCluster(ctx, &opts.request)
	if err != nil {
		return err
	}
	defer command.WarnFindings(ctx, env, local)
	for _, warning := range r.GetWarnings() {
		env.Warn(warning)
	}
	if recovers {
		fmt.Fprintf(env.Out, "The cluster continues with node %s as its only manager.\n%s\n", r.GetNodeId(), recovery.NextSteps)
	} else {
		fmt.Fprintf(env.Out, "Created a cluster with node %s as its first manager.\n\n", r.GetNodeId())
		if opts.request.GetEncryptDataPath() {
			fmt.Fprintf(env.Out, "Traffic between nodes is encrypted: open UDP port %d between them.\n\n", port.Wireguard)
		}
	}
	joinHelp(env.Out, "worker", r.GetWorkerToken(), r.GetControlAddr())
	fmt.Fprintln(env.Out, "To add a manager, run \"muster swarm join-token manager\" and follow the instructions.")
	switch {
	case recovers && len(opts.settings) > 0:
		// A forced init keeps the old cluster's settings, so apply the flags as an update.
		return runUpdate(ctx, env, opts.settings)
	case opts.request.GetSpec().GetAutolock():
		return unlockkey.Confirm(ctx, env)
	}
	return nil
}

// isRecovery reports whether a request continues the node's cluster. Without a cluster, a forced init is a plain one.
func isRecovery(ctx context.Context, local nodepb.LocalServiceClient, r *nodepb.InitClusterRequest) (bool, error) {
	if !r.GetForceNewCluster() {
		return false, nil
	}
	status, err := local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	return status.GetNodeId() != "", err
}

// joinHelp prints the command that adds a node.
func joinHelp(w io.Writer, role, token, addr string) {
	fmt.Fprintf(w, "To add a %s to this cluster, run the following command on its host:\n\n    muster swarm join --token %s %s\n\n", role, token, addr)
	if a, err := netip.ParseAddrPort(addr); err == nil && a.Addr().IsLoopback() {
		fmt.Fprint(w, "Other hosts cannot reach this loopback address. Before you add nodes, run \"muster swarm move --advertise-addr IP\" here.\n\n")
	}
}
