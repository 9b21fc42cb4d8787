package service

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/spec"
)

func newRunsCommand(env *command.Env) *cobra.Command {
	return noun.List[controlpb.ServiceServiceClient, *clusterpb.JobRun]{
		Connect: command.Client(env, controlpb.NewServiceServiceClient),
		Table:   runsTable,
		Find:    findRuns,
		Rows:    noun.Each(func(r *clusterpb.JobRun) render.Row { return runRow(r, env.Now()) }),
	}.Command(env, &cobra.Command{
		Use:   "runs [OPTIONS] JOB",
		Short: "List the runs of a job, newest first",
		Args:  command.ExactArgs(1),
	})
}

func findRuns(ctx context.Context, services controlpb.ServiceServiceClient, args []string, _ filter.Values) ([]*clusterpb.JobRun, error) {
	svc, err := getService(ctx, services, args[0], 0)
	if err != nil {
		return nil, err
	}
	if !spec.IsJob(svc.GetSpec()) {
		return nil, command.Misusef("service %s is %s: only jobs have runs", args[0], spec.Mode(svc.GetSpec()))
	}
	all := job.All(svc.GetJob())
	slices.Reverse(all)
	return all, nil
}

func runsTable() render.Table {
	return render.Table{
		{Field: "Run", Header: "RUN"},
		{Field: "Trigger", Header: "TRIGGER"},
		{Field: "State", Header: "STATE"},
		{Field: "StartedAt", Header: "STARTED"},
		{Field: "Duration", Header: "DURATION"},
		{Field: "Args", Header: "ARGS"},
		{Field: "ScheduledAt", Header: "SCHEDULED", Hidden: true},
	}
}

func runRow(r *clusterpb.JobRun, now time.Time) render.Row {
	timeCell := func(t *timestamppb.Timestamp) render.Cell {
		if t == nil {
			return render.Cell{}
		}
		return render.Cell{Value: t.AsTime().Format(time.RFC3339), Shown: human.Ago(t, now)}
	}
	duration := ""
	if r.GetEndedAt() != nil {
		duration = r.GetEndedAt().AsTime().Sub(r.GetStartedAt().AsTime()).Round(time.Second).String()
	}
	return render.Row{
		"Run":         strconv.FormatUint(r.GetNumber(), 10),
		"Trigger":     docker.RunTrigger(r),
		"State":       render.Cell{Value: docker.RunState(r), Shown: docker.RunOutcome(r)},
		"StartedAt":   timeCell(r.GetStartedAt()),
		"Duration":    duration,
		"Args":        command.Printable(strings.Join(r.GetArgs(), " ")),
		"ScheduledAt": timeCell(r.GetScheduledAt()),
	}
}
