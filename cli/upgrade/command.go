package upgrade

import (
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/provision"
	"github.com/muster/muster/convert/flags"
)

const help = `Upgrade all nodes, or the specified nodes, to a new version of muster.

A client that "go run ./tools/build" has built first installs its own version on the nodes over SSH, if it reaches the cluster over SSH and no node has a newer version. --install does so in any case, and --from installs a release. The command logs in to the account in a node's label muster.ssh, which "swarm init USER@HOST" and "node add" set, or else to the node's advertised address.

Otherwise, the command upgrades to the version that is installed on this manager. First install that version on each node, with a package or the install script.

Workers are upgraded first and the leader last. Each node is drained, restarted, monitored and made available again. A node with a task that cannot move is restarted without a drain, and its tasks keep running. The upgrade stops at the first node that does not become healthy; run the command again to continue.

The cluster keeps its state format, so you can downgrade to the previous version in the same way. --finalize migrates it to the new format, which new features may require. Finalizing cannot be undone.

Exit status:
    0  done
    1  a check or a step failed
    2  invalid flag, argument or value; nothing was changed
    5  a step timed out
  130  interrupted`

type options struct {
	dryRun, noDrain, finalize bool
	monitor, timeout          time.Duration
	install                   provision.Options
	// installOwn is the value of --install, or nil without that flag.
	installOwn *bool
}

// New returns the upgrade command.
func New(env *command.Env) *cobra.Command {
	opts := options{monitor: 5 * time.Second, timeout: 15 * time.Minute}
	cmd := &cobra.Command{
		Use:   "upgrade [OPTIONS] [NODE...]",
		Short: "Restart the nodes one by one into the installed version",
		Long:  help,
		Args:  cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := opts.check(cmd.Flags().Changed, names); err != nil {
				return err
			}
			c, err := connect(env)
			if err != nil {
				return err
			}
			if opts.finalize {
				return finalize(cmd.Context(), env, c, opts.dryRun)
			}
			return (&upgrader{cluster: c, env: env, options: opts}).run(cmd.Context(), names)
		},
	}
	fs := cmd.Flags()
	opts.install.AddFrom(fs, "release to install on the nodes over SSH first")
	flags.Switch(fs, "install", "", "install this client's version on the nodes over SSH first; =false installs nothing", func(on bool) { opts.installOwn = &on })
	opts.install.AddUser(fs)
	flags.On(fs, &opts.dryRun, "dry-run", "", "run the checks and show the plan, without changing anything")
	flags.On(fs, &opts.noDrain, "no-drain", "", "do not drain nodes; their tasks keep running")
	flags.On(fs, &opts.finalize, "finalize", "", "migrate the upgraded cluster to the new state format (irreversible)")
	flags.Default(flags.Var(fs, "monitor", "", "how long a restarted node must stay healthy", flags.Duration,
		func(d *durationpb.Duration) { opts.monitor = d.AsDuration() }), "5s")
	flags.Default(flags.Var(fs, "timeout", "", "maximum time to wait for each step on a node; 0 is unlimited", flags.Limit, flags.Into(&opts.timeout)), "15m")
	return cmd
}

// check rejects flags that contradict each other. set reports whether a flag was specified.
func (o options) check(set func(string) bool, names []string) error {
	installsOwn := o.installOwn != nil && *o.installOwn
	switch {
	case o.finalize && (len(names) > 0 || o.noDrain || installsOwn || set("monitor") || set("timeout") || set("from")):
		return command.Misusef("--finalize does not restart nodes: use it alone or with --dry-run")
	case set("install") && set("from"):
		return command.Misusef("--install and --from cannot be used together")
	case set("ssh-user") && !set("from") && !installsOwn:
		return command.Misusef("--ssh-user requires --from or --install")
	case set("release-key") && !set("from"):
		return command.Misusef("--release-key requires --from")
	case o.timeout > 0 && o.monitor >= o.timeout:
		return command.Misusef("--monitor %s: must be less than --timeout, which is %s", o.monitor, o.timeout)
	}
	return nil
}
