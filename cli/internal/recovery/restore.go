package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupstore"
	"github.com/muster/muster/cli/internal/restorewatch"
	"github.com/muster/muster/cli/internal/unlockkey"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

type restoreOptions struct {
	recoveryOptions
	decryption                      backupfile.Decryption
	store                           backupstore.Options
	isolated, rehearse, allowEgress bool
	removeUnreachable, detach       bool
	// startEmpty is set only by "backup restore", whose plan names those volumes.
	startEmpty   bool
	availability clusterpb.NodeSpec_Availability
}

// NewRestoreCommand returns "swarm restore".
func NewRestoreCommand(env *command.Env) *cobra.Command {
	opts := new(restoreOptions)
	cmd := &cobra.Command{
		Use:   "restore [OPTIONS] FILE",
		Short: "Restore a cluster from a backup, as its only manager",
		Long: `Restore a cluster from a backup, with this node as its only manager. This node must not be part of a cluster. Use - as FILE to read standard input. Any host that can reach the cluster's nodes works, regardless of its address.

The command verifies the entire backup, queries every node for the latest state it has seen and shows what would be lost; in a terminal it then prompts for confirmation. Tasks in the backup keep running. If a manager is left, run "muster swarm recover" on it instead.

Images and volumes that no reachable node has are restored from their backups, and their services wait for them. An unreachable node may have newer data, so its volumes are restored only after it is removed. If all nodes are lost, add --remove-unreachable.

To practice a recovery while the cluster runs, use --rehearse on a spare host. The rehearsal restores all data and runs the services on that host. It only reads the backups, contacts no node, and runs no scheduled job. The exit status is 0 if every backup was restored, none is doubtful, and the services run.

A backup is doubtful after a failed test, a drop in size or a failover, or if its date is in the future. If a volume's newest backup is doubtful, the command prompts for the one to use. With --yes or without a terminal, it restores the other volumes, prints the commands that continue, and exits with 1.

` + backupstore.FileHelp,
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return runRestore(cmd.Context(), env, opts, args[0]) },
	}
	fs := cmd.Flags()
	opts.addFlags(fs, "this host's only address", "0.0.0.0:2377", "a manager of the cluster is still reachable, or a node does not trust the backup's CA")
	opts.decryption.AddFlags(fs)
	opts.store.AddFlags(fs)
	flags.On(fs, &opts.isolated, "isolated", "", "restore a copy for inspection, which runs no tasks and never contacts the cluster's nodes")
	flags.On(fs, &opts.rehearse, "rehearse", "", "restore a copy that runs the services on their data, without affecting the cluster or its backups")
	flags.On(fs, &opts.allowEgress, "allow-egress", "", "let the containers of a rehearsal reach other hosts, including production systems")
	flags.On(fs, &opts.removeUnreachable, "remove-unreachable", "", "remove the nodes that do not respond, and restore their volumes from backups")
	flags.On(fs, &opts.detach, "detach", "d", "do not wait for the restore of volumes and images")
	flags.Var(fs, "availability", "", "node availability: active, pause or drain (default the availability of the node that had this address, or active)", flags.Availability, flags.Into(&opts.availability))
	return cmd
}

func (o *restoreOptions) check() error {
	switch {
	case o.isolated && o.removeUnreachable:
		return command.Misusef("an isolated copy has no other nodes and restores no volumes: omit --remove-unreachable")
	case o.rehearse && (o.isolated || o.availability != 0):
		return command.Misusef("a rehearsal runs its services on this node: omit --isolated and --availability")
	case o.allowEgress && !o.rehearse:
		return command.Misusef("--allow-egress requires --rehearse")
	}
	return nil
}

func runRestore(ctx context.Context, env *command.Env, opts *restoreOptions, name string) error {
	if err := opts.check(); err != nil {
		return err
	}
	client, err := recoveryClient(env)
	if err != nil {
		return err
	}
	archive, err := opts.read(ctx, env, name)
	if err != nil {
		return err
	}
	r, done, err := opts.apply(ctx, env, client, name, archive)
	if !done {
		return err
	}
	if err := opts.announce(ctx, env, r); err != nil {
		return err
	}
	prompt := !opts.yes && env.AtTerminal()
	if opts.rehearse && !opts.detach {
		return awaitRehearsal(ctx, env, r.GetPreview(), prompt)
	}
	return awaitData(ctx, env, r.GetPreview(), opts.detach, prompt)
}

// read keeps the compressed archive in memory, so that the restore uses exactly the previewed archive.
func (o *restoreOptions) read(ctx context.Context, env *command.Env, name string) ([]byte, error) {
	file, err := o.store.Open(ctx, env, &o.decryption, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

func (o *restoreOptions) apply(ctx context.Context, env *command.Env, client recoverypb.RecoveryServiceClient,
	name string, archive []byte,
) (*recoverypb.RestoreResponse, bool, error) {
	origin, key := o.store.Origin(env, name)
	var r *recoverypb.RestoreResponse
	done, err := o.run(ctx, env, "Restore this backup?", func(dryRun bool) (_ *recoverypb.Preview, err error) {
		r, err = restore(ctx, client, archive, &recoverypb.RestoreOptions{
			AdvertiseAddr: o.advertise, ListenAddr: o.listen, DataPathAddr: o.dataPath,
			DryRun: dryRun, Force: o.force, Isolated: o.isolated, Availability: o.availability,
			RemoveUnreachable: o.removeUnreachable, Origin: origin, OriginKey: key, Rehearse: o.rehearse, AllowEgress: o.allowEgress,
			StartEmpty: o.startEmpty,
		})
		return r.GetPreview(), err
	})
	return r, done, err
}

// announce prints the result and the unlock key, because the key from the backup may not be the user's latest one.
func (o *restoreOptions) announce(ctx context.Context, env *command.Env, r *recoverypb.RestoreResponse) error {
	fmt.Fprint(env.Out, o.result(r))
	if !r.GetAutolock() {
		return nil
	}
	return unlockkey.Confirm(ctx, env)
}

// result describes the restored cluster, and the next steps.
func (o *restoreOptions) result(r *recoverypb.RestoreResponse) string {
	nodeID, next := r.GetNodeId(), NextSteps
	switch {
	case o.isolated:
		return fmt.Sprintf("Restored an isolated copy with node %s as its manager. \"muster swarm leave --force\" discards it.\n", nodeID)
	case o.rehearse && o.allowEgress:
		return fmt.Sprintf("Started a rehearsal on node %s. Its containers can reach other hosts.\n%s", nodeID, endRehearsalMessage)
	case o.rehearse:
		return fmt.Sprintf("Started a rehearsal on node %s. No container on this host can reach another host.\n%s", nodeID, endRehearsalMessage)
	case o.removeUnreachable && !hadSeveralNodes(r):
		next = ""
	case o.removeUnreachable:
		next = "Add hosts with \"muster node add\" or \"muster swarm join-token\", and give them the labels of the removed nodes.\n"
	}
	return fmt.Sprintf("Restored the cluster with node %s as its only manager.\n%s", nodeID, next) +
		"Join tokens and credentials were restored from the backup: repeat any rotation or revocation made since.\n"
}

// hadSeveralNodes reports whether the restored cluster had several nodes. The restoring node replaces one of them.
func hadSeveralNodes(r *recoverypb.RestoreResponse) bool { return len(r.GetPreview().GetNodes()) > 1 }

// awaitData follows the restore of the volumes and images for as long as it needs no further command.
func awaitData(ctx context.Context, env *command.Env, p *recoverypb.Preview, detach, prompt bool) (err error) {
	if len(p.GetRestores()) > 0 && !detach {
		err = restorewatch.FollowRecovery(ctx, env, prompt)
	}
	if err == nil && !detach {
		return nil
	}
	if awaited := p.GetAwaitedNodes(); len(awaited) > 0 {
		fmt.Fprintf(env.Out, "\nUnreachable nodes may have newer volume data than the backups. If they are permanently lost, restore their volumes:\n"+
			"  muster node rm --force %s\n", command.Printable(strings.Join(awaited, " ")))
	}
	for _, warning := range p.GetBackupDoubts() {
		env.Warn(command.Printable(warning))
	}
	needsChoice := len(p.GetBackupDoubts()) > 0 && len(p.GetAwaitedNodes()) == 0 // a node may return with the data
	switch {
	case needsChoice && (detach || errors.Is(err, restorewatch.ErrBlocked)):
		return errors.New("the cluster is restored, but a volume with a doubtful backup waits until you name the one to use")
	case errors.Is(err, restorewatch.ErrBlocked):
		env.Warn(err.Error())
	case err != nil:
		return fmt.Errorf("the cluster is restored, but not all of its data: %w", err)
	}
	return nil
}

// restore repeats the request without the origin if the daemon rejects unknown fields. Such a daemon restores no volumes.
func restore(ctx context.Context, client recoverypb.RecoveryServiceClient, archive []byte, opts *recoverypb.RestoreOptions) (*recoverypb.RestoreResponse, error) {
	r, err := sendRestore(ctx, client, archive, opts)
	if text.IsUnknownField(err) && opts.GetStartEmpty() { // its volumes then wait for "volume choose --empty"
		opts.StartEmpty = false
		r, err = sendRestore(ctx, client, archive, opts)
	}
	if !text.IsUnknownField(err) {
		return r, err
	}
	if opts.GetRehearse() {
		return nil, errors.New("the daemon does not support --rehearse: upgrade it")
	}
	if opts.GetRemoveUnreachable() {
		return nil, errors.New("the daemon does not support --remove-unreachable: upgrade it")
	}
	opts.Origin, opts.OriginKey = nil, nil
	return sendRestore(ctx, client, archive, opts)
}

func sendRestore(ctx context.Context, client recoverypb.RecoveryServiceClient, archive []byte, opts *recoverypb.RestoreOptions) (*recoverypb.RestoreResponse, error) {
	stream, err := client.Restore(ctx)
	if err != nil {
		return nil, err
	}
	if err = stream.Send(&recoverypb.RestoreRequest{Options: opts}); err == nil {
		err = chunk.Copy(func(data []byte) error { return stream.Send(&recoverypb.RestoreRequest{Data: data}) }, bytes.NewReader(archive))
	}
	// io.EOF means that the daemon has ended the call. The response then carries the daemon's error.
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return stream.CloseAndRecv()
}
