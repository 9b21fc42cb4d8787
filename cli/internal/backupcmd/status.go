package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupschedule"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/rank"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
	whypb "github.com/muster/muster/proto/why/v1"
)

// exposure describes the changes that a fault would cost one object.
type exposure struct {
	kind, name, nodeLoss, clusterLoss, testPassed string
	missing                                       []string
}

// inventory has the inputs of the status.
type inventory struct {
	schedule *clusterpb.BackupSchedule
	services []*controlpb.ServiceView
	findings []*clusterpb.Finding
	now      time.Time
}

func newStatusCommand(env *command.Env) *cobra.Command {
	return noun.List[grpc.ClientConnInterface, exposure]{
		Connect: func() (grpc.ClientConnInterface, error) { return env.Control() },
		Table: func() render.Table {
			return render.Table{
				{Field: "Kind", Header: "KIND"},
				{Field: "Name", Header: "NAME"},
				{Field: "NodeLoss", Header: "LOST WITH ITS NODE"},
				{Field: "ClusterLoss", Header: "LOST WITH THE CLUSTER"},
				{Field: "TestPassed", Header: "TEST PASSED"},
				{Field: "Missing", Header: "MISSING", Hidden: true},
			}
		},
		Find: func(ctx context.Context, conn grpc.ClientConnInterface, _ []string, _ filter.Values) ([]exposure, error) {
			return listExposures(ctx, env, conn)
		},
		Rows: noun.Each(func(e exposure) render.Row {
			return render.Row{
				"Kind": e.kind, "Name": e.name, "NodeLoss": e.nodeLoss, "ClusterLoss": e.clusterLoss,
				"TestPassed": e.testPassed, "Missing": strings.Join(e.missing, "; "),
			}
		}),
		Notes: func(all []exposure) (notes []string) {
			for _, e := range all {
				for _, gap := range e.missing {
					notes = append(notes, command.Printable(e.kind+" "+e.name+": "+gap))
				}
			}
			return notes
		},
	}.Command(env, &cobra.Command{
		Use:     "status [OPTIONS]",
		Short:   "Show the data that losing a node or the cluster would cost",
		Example: "  muster backup status\n  muster backup status --format '{{.Name}}: {{.Missing}}'",
		Args:    command.NoArgs,
	})
}

func listExposures(ctx context.Context, env *command.Env, conn grpc.ClientConnInterface) ([]exposure, error) {
	unprotected, err := backuppb.NewBackupServiceClient(conn).ListUnprotected(ctx, &backuppb.ListUnprotectedRequest{})
	if err != nil {
		return nil, err
	}
	c, errCluster := backupschedule.GetCluster(ctx, env)
	nodes, errNodes := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	volumes, errVolumes := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
	services, errServices := client.ListServices(ctx, controlpb.NewServiceServiceClient(conn))
	found, errFindings := whypb.NewFindingServiceClient(conn).ListFindings(ctx, &whypb.ListFindingsRequest{})
	if err := cmp.Or(errCluster, errNodes, errVolumes, errServices, errFindings); err != nil {
		return nil, err
	}
	inv := inventory{schedule: c.GetBackups(), services: services, findings: found.GetFindings(), now: env.Now()}
	all := []exposure{inv.ofCluster(nodes)}
	for _, v := range volumes {
		all = append(all, inv.ofVolume(v))
	}
	remedies := map[string]string{"image": `run "muster backup setup"`, "bind mount": "move the data to a named volume"}
	for _, item := range unprotected.GetItems() {
		if kind := item.GetKind(); remedies[kind] != "" {
			gaps := []string{item.GetReason() + ": " + remedies[kind]}
			all = append(all, exposure{kind: kind, name: item.GetName(), nodeLoss: "that node's copy", clusterLoss: "everything", missing: gaps})
		}
	}
	if n := unprotected.GetOmitted(); n > 0 {
		env.Warn(fmt.Sprintf("up to %d more items have no backup", n))
	}
	return all, nil
}

// assess describes an object that has only its last backup, which may be nil, and adds the findings that match.
func (inv inventory) assess(kind, name string, last *clusterpb.BackupAttempt, matches func(*clusterpb.Finding) bool) exposure {
	loss := "everything"
	if last != nil && inv.schedule.GetSpec().GetS3Secret() != "" {
		loss = "changes since " + human.Ago(last.GetAt(), inv.now) + " (backup)"
	} else if last != nil && inv.schedule != nil {
		loss = "changes since " + human.Ago(last.GetAt(), inv.now) + " (backup, if its directory survives)"
	}
	doubts := []whypb.Cause{
		whypb.Cause_CAUSE_BACKUP_MISSING, whypb.Cause_CAUSE_BACKUP_CHECK_FAILED,
		whypb.Cause_CAUSE_BACKUP_TEST_FAILED, whypb.Cause_CAUSE_VOLUME_BACKUP_SHRUNK,
	}
	var missing []string
	for _, f := range inv.findings {
		if matches(f) {
			missing = append(missing, finding.Line(f))
			if slices.Contains(doubts, finding.CauseOf(f.GetCode())) {
				loss = "unknown (" + f.GetCode() + ")"
			}
		}
	}
	return exposure{kind: kind, name: name, nodeLoss: loss, clusterLoss: loss, missing: missing}
}

func (inv inventory) ofCluster(nodes []*controlpb.NodeView) exposure {
	e := inv.assess("cluster", "state", inv.schedule.GetLastSuccess(), func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_CLUSTER && strings.Contains(f.GetCode(), "backup")
	})
	managers := slices.DeleteFunc(nodes, func(n *controlpb.NodeView) bool {
		return n.GetNode().GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER || lifecycle.Down(n.GetNode())
	})
	if len(managers) > 1 {
		e.nodeLoss = "nothing"
	}
	if inv.schedule == nil {
		e.missing = append(e.missing, `there are no scheduled backups: run "muster backup setup s3://BUCKET/PREFIX"`)
	}
	return e
}

func (inv inventory) ofVolume(v *controlpb.VolumeView) exposure {
	e := inv.assess("volume", nameOf(v), v.GetBackup().GetLastSuccess(), func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_VOLUME && f.GetSubject().GetName() == nameOf(v)
	})
	e.testPassed = human.VolumeBackupTest(v, inv.now)
	if s := v.GetStandby(); s.GetRound() != nil && rank.StandbyDoubt(s) == "" && s.GetProblem() == "" {
		e.nodeLoss = "changes since " + human.Ago(s.GetRound().GetCapturedAt(), inv.now) + " (standby)"
	}
	e.missing = append(e.missing, policy.TornCopies(v.GetProtection(), v.GetStandby().GetRound(), v.GetBackup().GetLastSuccess()).Warnings()...)
	switch _, advice := assessTest(v, inv.services); {
	case volume.IsExternal(v.GetVolume().GetSpec()):
		e.nodeLoss, e.clusterLoss = "unknown (external)", "unknown (external)"
		e.missing = append(e.missing, "its data is outside muster's storage: back it up with another tool")
	case len(v.GetHolders()) == 0 && !rank.IsLost(v):
		e.nodeLoss, e.clusterLoss = "nothing (unused)", "nothing (unused)"
	case inv.schedule == nil:
		return e // the cluster's row has the remedy
	case v.GetProtection().GetBackupSchedule() == "":
		e.missing = append(e.missing, fmt.Sprintf(`it has no scheduled backups: run "muster volume update --backup daily %s"`, e.name))
	case advice != "":
		e.missing = append(e.missing, advice)
	}
	return e
}
