package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/recovery"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/backup"
	controlpb "github.com/muster/muster/proto/control/v1"
)

const restoreHelp = `List the standby, snapshots and backups of VOLUME, and restore the newest sound copy after a confirmation. A standby counts only if the volume is lost. A doubtful or superseded copy is used only if you name it as COPY. For STACK, restore its lost volumes, or all of them if none is lost. Replaced data is kept for a day, and the command prints how to bring it back.

Use --lost in a runbook. It waits for a failover or restore in progress, recovers only what is still lost, and otherwise succeeds without a change.

A stack that was removed with its volumes comes back with the services and secrets that ran on its backup. If you have deployed it again, --removed selects the data from before the removal.

If restored data does not match the stack's secrets or release, the warning has a command with --definition-only. It deploys the services and secrets that ran on the backup COPY, and changes no data. "muster stack rollback" undoes it.

With --to, copy the newest backups into another stack or volume, which may exist. With --source, read them from the destination of another cluster, without writing to it. Neither deploys anything, and both report how the stack differs from the one that ran on the data.

After the loss of all nodes, specify the DESTINATION of the backups and an empty server. The command installs muster there, restores the cluster with its data, removes the nodes that do not respond, and waits for the services. It finds the key if "backup setup" ran on this computer. To practice, use "muster swarm restore --rehearse".`

// restoreOptions are the flags of "backup restore".
type restoreOptions struct {
	// cluster has the flags for the restore of a cluster, including those that open a destination.
	cluster recovery.Rebuild

	yes, dryRun, lostOnly    bool
	cancel, status           bool
	to, source, node         string
	redeploy, definitionOnly bool
	// removedIsSet distinguishes --removed=false from the default, which asks.
	removed, removedIsSet bool
}

func newRestoreCommand(env *command.Env) *cobra.Command {
	r := &restorer{env: env}
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] VOLUME|STACK|DESTINATION [COPY|USER@HOST]",
		Short: "Recover a volume, a stack or the cluster from the best copy",
		Long:  restoreHelp,
		Example: "  muster backup restore --lost shop\n  muster backup restore --dry-run shop\n  muster backup restore shop_db 1a2b3c4d\n" +
			"  muster backup restore --to staging shop\n  muster backup restore --source s3://acme-backups/prod shop\n" +
			"  muster backup restore s3://acme-backups/prod root@192.0.2.20",
		Args: func(cmd *cobra.Command, args []string) error {
			if r.status {
				return command.MaxArgs(0)(cmd, args)
			}
			return cobra.MatchAll(command.MinArgs(1), command.MaxArgs(2))(cmd, args)
		},
	}
	fs, clusterFlags := cmd.Flags(), r.cluster.Flags()
	fs.AddFlagSet(clusterFlags)
	flags.On(fs, &r.yes, "yes", "y", "do not prompt for confirmation")
	flags.On(fs, &r.dryRun, "dry-run", "", "show the copies and the choice, without changing anything")
	flags.On(fs, &r.lostOnly, "lost", "", "recover only lost volumes, and do nothing if there are none")
	flags.Var(fs, "to", "", "copy the data into this stack or volume, and leave the original unchanged", flags.Name, flags.Into(&r.to))
	flags.Var(fs, "source", "", "read the backups of another cluster, at s3://BUCKET[/PREFIX] or in a shared directory", flags.Name, flags.Into(&r.source))
	flags.Var(fs, "node", "", "node that gets a backup, or that has the snapshot", flags.Name, flags.Into(&r.node))
	flags.On(fs, &r.removed, "removed", "", "use the backups from before the volumes were removed and created again")
	flags.On(fs, &r.redeploy, "redeploy", "", "also deploy the services, secrets and configs that ran on the stack's backup")
	flags.On(fs, &r.definitionOnly, "definition-only", "", "deploy the services, secrets and configs that ran on the backup COPY, and restore no data")
	flags.On(fs, &r.cancel, "cancel", "", "cancel the restore of a volume, or dismiss its failure")
	flags.On(fs, &r.status, "status", "", "follow all unfinished restores instead of starting one")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.removedIsSet = fs.Changed("removed")
		if err := cmp.Or(r.checkDefinitionOnly(fs, args), r.check(fs, clusterFlags, args)); err != nil {
			return err
		}
		return r.dispatch(cmd.Context(), args)
	}
	return cmd
}

func isDestination(arg string) bool {
	return strings.ContainsAny(arg, `/\`) || strings.HasSuffix(arg, backup.FileSuffix)
}

// firstChanged returns the first of the flags that the user has set, or "".
func firstChanged(fs *pflag.FlagSet, names ...string) string {
	if i := slices.IndexFunc(names, fs.Changed); i >= 0 {
		return names[i]
	}
	return ""
}

func (o *restoreOptions) check(fs, clusterFlags *pflag.FlagSet, args []string) error {
	var clusterOnly []string
	clusterFlags.VisitAll(func(f *pflag.Flag) {
		opensSource := strings.HasPrefix(f.Name, "s3-") || strings.HasSuffix(f.Name, "-file")
		if o.source == "" || !opensSource {
			clusterOnly = append(clusterOnly, f.Name)
		}
	})
	transfers := firstChanged(fs, "to", "source", "removed", "redeploy")
	running := firstChanged(fs, "lost", "node", "cancel", transfers)
	starts := firstChanged(fs, "lost", "node", "dry-run", transfers) != "" || len(args) > 1
	restoresCluster := len(args) > 0 && isDestination(args[0])
	switch unused := firstChanged(fs, clusterOnly...); {
	case slices.Contains(args, ""):
		return command.Misusef("an argument is empty")
	case restoresCluster && running != "":
		return command.Misusef("--%s is only for a volume or a stack of a running cluster", running)
	case !restoresCluster && unused != "":
		return command.Misusef("--%s is only for a restore of the cluster, from s3://BUCKET[/PREFIX] or a path", unused)
	case (o.cancel || o.status) && (starts || o.cancel == o.status):
		return command.Misusef("--cancel takes only the name of a volume, and --status takes no other option")
	case o.lostOnly && transfers != "":
		return command.Misusef("--lost recovers data in place: omit --%s", transfers)
	case o.redeploy && o.to != "":
		return command.Misusef(`--redeploy cannot rename a stack, because its ports, routes and addresses would conflict: omit it, and use "muster stack deploy"`)
	case o.source == backupfile.Stdio:
		return command.Misusef("--source needs the location of the backups: specify s3://BUCKET[/PREFIX] or a path")
	}
	return nil
}

func (r *restorer) dispatch(ctx context.Context, args []string) error {
	switch {
	case r.status:
		return restorewatch.Follow(ctx, r.env, "", false)
	case isDestination(args[0]):
		return r.cluster.Run(ctx, r.env, args[0], args[1:], r.yes, r.dryRun)
	}
	conn, err := r.env.Control()
	if err != nil {
		return err
	}
	r.volumes = controlpb.NewVolumeServiceClient(conn)
	r.restores = controlpb.NewRestoreServiceClient(conn)
	r.failovers = controlpb.NewFailoverServiceClient(conn)
	r.stacks = controlpb.NewStackServiceClient(conn)
	if !r.cancel {
		return r.run(ctx, args[0], strings.Join(args[1:], ""))
	}
	if _, err = r.restores.CancelRestore(ctx, &controlpb.CancelRestoreRequest{Name: args[0]}); err == nil {
		fmt.Fprintln(r.env.Out, args[0])
	}
	return err
}
