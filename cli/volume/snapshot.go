package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func newSnapshotCommand(env *command.Env) *cobra.Command {
	return command.Group("snapshot", "Manage snapshots of volumes",
		newSnapshotCreateCommand(env),
		newSnapshotListCommand(env),
		newSnapshotRestoreCommand(env),
		newSnapshotRemoveCommand(env),
	)
}

// snapshotClient has the methods that both the managers and a node serve.
type snapshotClient interface {
	CreateVolumeSnapshot(context.Context, *nodepb.CreateVolumeSnapshotRequest, ...grpc.CallOption) (*nodepb.CreateVolumeSnapshotResponse, error)
	ListVolumeSnapshots(context.Context, *nodepb.ListVolumeSnapshotsRequest, ...grpc.CallOption) (*nodepb.ListVolumeSnapshotsResponse, error)
	RemoveVolumeSnapshot(context.Context, *nodepb.RemoveVolumeSnapshotRequest, ...grpc.CallOption) (*nodepb.RemoveVolumeSnapshotResponse, error)
	RestoreVolumeSnapshot(context.Context, *nodepb.RestoreVolumeSnapshotRequest, ...grpc.CallOption) (*nodepb.RestoreVolumeSnapshotResponse, error)
}

// callSnapshots calls the managers, or the node itself if it is a worker or is not in a cluster.
func callSnapshots[Request interface{ GetNode() string }, Response any](
	ctx context.Context, env *command.Env, method func(snapshotClient, context.Context, Request, ...grpc.CallOption) (*Response, error), r Request,
) (*Response, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	resp, err := method(controlpb.NewVolumeServiceClient(conn), ctx, r)
	if r.GetNode() == "" && (call.IsNoCluster(err) || call.IsOnWorker(err)) {
		return method(standalonepb.NewStorageServiceClient(conn), ctx, r)
	}
	return resp, err
}

// listSnapshots returns an error along with the list if a node did not respond.
func listSnapshots(ctx context.Context, env *command.Env, name, node string) (*nodepb.ListVolumeSnapshotsResponse, error) {
	resp, err := callSnapshots(ctx, env, snapshotClient.ListVolumeSnapshots, &nodepb.ListVolumeSnapshotsRequest{Name: name, Node: node})
	if nodes := resp.GetUnreachable(); len(nodes) > 0 {
		err = fmt.Errorf("cannot list the snapshots on node %s: it is down or does not respond", strings.Join(nodes, ", "))
	}
	return resp, err
}

func findSnapshot(ctx context.Context, env *command.Env, name, node, ref string) (*nodepb.VolumeSnapshot, error) {
	if err := policy.ValidateVolumes([]string{name}); err != nil {
		return nil, err
	}
	list, listErr := listSnapshots(ctx, env, name, node)
	found, err := policy.FindSnapshot(slices.Concat(list.GetSnapshots(), list.GetReplaced()), name, ref)
	if err != nil && listErr != nil {
		return nil, listErr
	}
	return found, err
}

func snapshotNodeFlag(cmd *cobra.Command, node *string) {
	flags.Var(cmd.Flags(), "node", "", "node to use, if several nodes have a volume with this name", flags.Name, flags.Into(node))
}
