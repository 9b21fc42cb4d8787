package backupcmd

import (
	"cmp"
	"context"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/cli/internal/backupschedule"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/volume/exposure"
	"github.com/muster/muster/internal/volume/rank"
	backuppb "github.com/muster/muster/proto/backup/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// computeExposures stands in for the leader of an earlier release. It cannot list standalone containers, and assumes
// that each volume has files. Only an admin gets the images and bind mounts.
func computeExposures(ctx context.Context, env *command.Env, conn grpc.ClientConnInterface, volumes []*controlpb.VolumeView) (*backuppb.ListExposuresResponse, error) {
	unprotected, err := backuppb.NewBackupServiceClient(conn).ListUnprotected(ctx, &backuppb.ListUnprotectedRequest{})
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return nil, err
	}
	c, errCluster := backupschedule.GetCluster(ctx, env)
	nodes, errNodes := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	found, errFindings := whypb.NewFindingServiceClient(conn).ListFindings(ctx, &whypb.ListFindingsRequest{})
	if err := cmp.Or(errCluster, errNodes, errFindings); err != nil {
		return nil, err
	}
	inv := exposure.Inventory{Schedule: c.GetBackups(), Unprotected: unprotected.GetItems(), Findings: found.GetFindings(), Now: env.Now()}
	if last := inv.Schedule.GetLastSuccess(); last.GetName() != inv.Schedule.GetSurvey().GetMissingFile() {
		inv.StateBackupAt = last.GetAt()
	}
	for _, n := range nodes {
		inv.Nodes = append(inv.Nodes, n.GetNode())
	}
	repositories := make(map[string]rank.Repository)
	for _, view := range volumes {
		v := exposure.Volume{View: view, Repositories: repositories, HasFiles: true}
		if inv.Schedule != nil {
			switch list, err := backupprogress.List(ctx, env, nameOf(view)); {
			case err == nil:
				repositories[nameOf(view)] = repositoryOf(view, list)
			case !errdefs.IsNotFound(err):
				v.Err = err
			}
		}
		inv.Volumes = append(inv.Volumes, v)
	}
	return &backuppb.ListExposuresResponse{Exposures: inv.Rows(), Omitted: unprotected.GetOmitted()}, nil
}
