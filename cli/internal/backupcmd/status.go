package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/exposure"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// maxNamedRows limits how many unprotected objects the error of --exit-code names.
const maxNamedRows = 5

// statusRow is a row of the leader, with the test of a volume and the notes.
type statusRow struct {
	*backuppb.Exposure

	testPassed string
	missing    []string
}

func newStatusCommand(env *command.Env) *cobra.Command {
	var exitCode bool
	cmd := &cobra.Command{
		Use:   "status [OPTIONS]",
		Short: "Show the data that losing a node or the cluster would cost",
		Long: "Read the backup destination, and show what a recovery would bring back now. " +
			"The list has the cluster's state, and the volumes, images and bind mounts that you may read.",
		Example: "  muster backup status --exit-code\n  muster backup status --format '{{.Name}}: {{.Missing}}'",
		Args:    command.NoArgs,
	}
	flags.On(cmd.Flags(), &exitCode, "exit-code", "", "exit with status 1 if data is unprotected, unless its backups are off")
	return noun.List[grpc.ClientConnInterface, statusRow]{
		Connect: func() (grpc.ClientConnInterface, error) { return env.Control() },
		Table: func() render.Table {
			return render.Table{
				{Field: "Kind", Header: "KIND"},
				{Field: "Name", Header: "NAME"},
				{Field: "NodeLoss", Header: "LOST WITH ITS NODE"},
				{Field: "ClusterLoss", Header: "LOST WITH THE CLUSTER"},
				{Field: "TestPassed", Header: "TEST PASSED"},
				{Field: "Missing", Header: "MISSING", Hidden: true},
				{Field: "Unprotected", Header: "UNPROTECTED", Hidden: true},
			}
		},
		Find: func(ctx context.Context, conn grpc.ClientConnInterface, _ []string, _ filter.Values) ([]statusRow, error) {
			rows, err := listStatus(ctx, env, conn)
			if err == nil && exitCode {
				err = checkProtected(rows)
			}
			return rows, err
		},
		Rows: noun.Each(func(r statusRow) render.Row {
			return render.Row{
				"Kind": r.GetKind(), "Name": r.GetName(), "TestPassed": r.testPassed, "Missing": strings.Join(r.missing, "; "),
				"NodeLoss": describeLoss(r.GetNodeLoss(), env.Now()), "ClusterLoss": describeLoss(r.GetClusterLoss(), env.Now()),
				"Unprotected": strconv.FormatBool(r.GetUnprotected()),
			}
		}),
		Notes: statusNotes,
	}.Command(env, cmd)
}

func statusNotes(rows []statusRow) (notes []string) {
	for _, r := range rows {
		for _, gap := range r.missing {
			subject := r.GetKind() + " " + r.GetName() + ": " // a finding's text may already start with it
			notes = append(notes, command.Printable(subject+strings.TrimPrefix(gap, subject)))
		}
	}
	return notes
}

func checkProtected(rows []statusRow) error {
	var names []string
	for _, r := range rows {
		if r.GetUnprotected() {
			names = append(names, command.Printable(r.GetKind()+" "+r.GetName()))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("not protected: %s", text.List(names, maxNamedRows))
}

func describeLoss(l *backuppb.Loss, now time.Time) string {
	extents := map[backuppb.Loss_Extent]string{
		backuppb.Loss_EXTENT_NOTHING:    "nothing",
		backuppb.Loss_EXTENT_CHANGES:    "changes since " + human.Ago(l.GetSince(), now),
		backuppb.Loss_EXTENT_NODE_COPY:  "that node's copy",
		backuppb.Loss_EXTENT_EVERYTHING: "everything",
	}
	extent := cmp.Or(extents[l.GetExtent()], "unknown")
	if l.GetNote() == "" {
		return extent
	}
	return extent + " (" + l.GetNote() + ")"
}

func listStatus(ctx context.Context, env *command.Env, conn grpc.ClientConnInterface) (rows []statusRow, _ error) {
	volumes, errVolumes := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
	services, errServices := client.ListServices(ctx, controlpb.NewServiceServiceClient(conn))
	if err := cmp.Or(errVolumes, errServices); err != nil {
		return nil, err
	}
	resp, err := backuppb.NewBackupStatusServiceClient(conn).ListExposures(ctx, &backuppb.ListExposuresRequest{})
	if call.IsUnknownMethod(err) || errdefs.IsNotImplemented(err) {
		resp, err = computeExposures(ctx, env, conn, volumes)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range resp.GetExposures() {
		r := statusRow{Exposure: e}
		for _, f := range e.GetFindings() {
			r.missing = append(r.missing, finding.Line(f))
		}
		r.missing = append(r.missing, e.GetGaps()...)
		i := slices.IndexFunc(volumes, func(v *controlpb.VolumeView) bool { return nameOf(v) == e.GetName() })
		if e.GetKind() == exposure.KindVolume && i >= 0 {
			r.testPassed = human.VolumeBackupTest(volumes[i], env.Now())
			if _, advice := assessTest(volumes[i], services); advice != "" && e.GetClusterLoss().GetExtent() == backuppb.Loss_EXTENT_CHANGES {
				r.missing = append(r.missing, advice)
			}
		}
		rows = append(rows, r)
	}
	if n := resp.GetOmitted(); n > 0 {
		env.Warn(fmt.Sprintf("up to %d more items have no backup", n))
	}
	return rows, nil
}
