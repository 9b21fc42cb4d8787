package upgrade

import (
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
)

const help = `Restart the nodes, or the ones named, into the version of muster that is installed on this manager. Install it on each of them first, by a package or the install script.

Workers go first and the leader last. Each node is drained, restarted, watched and made available again. A node with a task that cannot move is restarted without a drain, and its tasks keep running. The upgrade stops at the first node that does not come back well; run the command again to continue.

The cluster keeps its state format, so you can go back to the previous version the same way. --finalize moves it to the new format, which new features may need. That cannot be undone.

Exit status:
    0  done
    1  a check or a step failed
    2  a flag, an argument or a value is wrong; nothing was done
    5  a step did not end in time
  130  interrupted`

type options struct {
	dryRun, noDrain, finalize bool
	monitor, timeout          time.Duration
}

// New returns the upgrade command.
func New(env *command.Env) *cobra.Command {
	opts := options{monitor: 5 * time.Second, timeout: 15 * time.Minute}
	cmd := &cobra.Command{
		Use:               "upgrade [OPTIONS] [NODE...]",
		Short:             "Restart the nodes one by one into the installed version",
		Long:              help,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: command.Complete(env, 0, command.NodeNamesAndSelf),
		RunE: func(cmd *cobra.Command, names []string) error {
			if set := cmd.Flags().Changed; opts.finalize && (len(names) > 0 || opts.noDrain || set("monitor") || set("timeout")) {
				return command.Misusef("--finalize restarts no node: use it alone or with --dry-run")
			}
			if opts.monitor >= opts.timeout {
				return command.Misusef("--monitor %s: use less than --timeout, which is %s", opts.monitor, opts.timeout)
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
	flags.On(fs, &opts.dryRun, "dry-run", "", "check and show the plan, and change nothing")
	flags.On(fs, &opts.noDrain, "no-drain", "", "leave all tasks running where they are")
	flags.On(fs, &opts.finalize, "finalize", "", "move the upgraded cluster to the new state format, for good")
	flags.Default(flags.Var(fs, "monitor", "", "how long a restarted node must stay well", flags.Duration,
		func(d *durationpb.Duration) { opts.monitor = d.AsDuration() }), "5s")
	flags.Default(flags.Var(fs, "timeout", "", "wait at most this long for each step of a node", flags.Limit, flags.Into(&opts.timeout)), "15m")
	return cmd
}
