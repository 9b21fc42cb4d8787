package volume

import (
	"context"
	"io"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/snapshots"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func newBackupCommand(env *command.Env) *cobra.Command {
	r, output := &controlpb.BackupVolumeRequest{}, "-"
	cmd := &cobra.Command{
		Use:               "backup [OPTIONS] VOLUME",
		Short:             "Back up a volume to a tar archive",
		Long:              "Back up the contents of a volume to a tar archive, with owners, modes, extended attributes and links. Use --snapshot for a volume that is in use. For scheduled backups, see \"muster volume backups\".",
		Args:              command.ExactArgs(1),
		ValidArgsFunction: command.Complete(env, 1, command.VolumeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Name = args[0]
			return command.WriteArchive(env, output, func(w io.Writer) error { return backup(cmd.Context(), env, r, w) })
		},
	}
	fs := cmd.Flags()
	flags.Var(fs, "output", "o", "file to write (default standard output)", flags.Name, flags.Into(&output))
	flags.Var(fs, "node", "", "node to read from, if several nodes have a volume with this name", flags.Name, flags.Into(&r.Node))
	flags.On(fs, &r.Live, "live", "", "back up while the volume is in use; files that change during the backup may be inconsistent")
	flags.On(fs, &r.Snapshot, "snapshot", "", "read from a temporary snapshot, so that the volume can stay in use")
	flags.Var(fs, "from-snapshot", "", "read from this existing snapshot", flags.Name, flags.Into(&r.FromSnapshot))
	command.CompleteFlagFrom(env, cmd, "node", command.NodeNames)
	return cmd
}

func backup(ctx context.Context, env *command.Env, r *controlpb.BackupVolumeRequest, w io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	export := &nodepb.ExportVolumeRequest{Name: r.GetName(), Live: r.GetLive(), Snapshot: r.GetSnapshot(), FromSnapshot: r.GetFromSnapshot()}
	if err := snapshots.ValidateExport(export); err != nil {
		return err
	}
	if r.GetFromSnapshot() != "" { // an older daemon would ignore the field
		v, err := findSnapshot(ctx, env, r.GetName(), r.GetNode(), r.GetFromSnapshot())
		if err != nil {
			return err
		}
		r.Node = v.GetNodeId()
	}
	conn, local, err := streamingConn(ctx, env, r.GetName(), r.GetNode())
	if err != nil {
		return err
	}
	if local {
		stream, err := standalonepb.NewStorageServiceClient(conn).ExportVolume(ctx, export)
		if err == nil {
			_, err = io.Copy(w, chunk.Receive(stream.Recv))
		}
		return err
	}
	stream, err := controlpb.NewVolumeServiceClient(conn).BackupVolume(ctx, r)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, chunk.Receive(stream.Recv))
	return err
}

// streamingConn returns a connection once there is a leader. Streams are not retried, so streamingConn first makes a
// unary call, which waits for any election to finish. The result named "local" is true if the node must serve the
// stream itself, because it is a worker or is not in a cluster. It is never true if the "node" argument is set.
func streamingConn(ctx context.Context, env *command.Env, name, node string) (conn grpc.ClientConnInterface, local bool, err error) {
	if conn, err = env.Control(); err != nil {
		return nil, false, err
	}
	_, err = controlpb.NewVolumeServiceClient(conn).GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
	if local = node == "" && (call.IsNoCluster(err) || call.IsOnWorker(err)); local || errdefs.IsNotFound(err) {
		err = nil
	}
	return conn, local, err
}
