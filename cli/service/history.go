package service

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

func newHistoryCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "history [OPTIONS] SERVICE",
		Short: "List the specs of a service, newest first",
		Args:  command.ExactArgs(1),
	}
	var noTrunc bool
	flags.On(cmd.Flags(), &noTrunc, "no-trunc", "", "do not truncate output")
	return noun.List[controlpb.ServiceServiceClient, entry]{
		Connect: command.Client(env, controlpb.NewServiceServiceClient),
		Table:   historyTable,
		Find: func(ctx context.Context, services controlpb.ServiceServiceClient, args []string, _ filter.Values) ([]entry, error) {
			svc, err := getService(ctx, services, args[0], 0)
			if err != nil {
				return nil, err
			}
			return entries(svc), nil
		},
		Rows: func(list []entry) []render.Row { return historyRows(list, noTrunc, env.Now()) },
	}.Command(env, cmd)
}

func historyTable() render.Table {
	return render.Table{
		{Field: "Number", Header: "NUMBER", Cell: `{{.Number}}{{if eq (print .Current) "true"}} *{{end}}`},
		{Field: "Created", Header: "CREATED"},
		{Field: "Outcome", Header: "OUTCOME"},
		{Field: "Image", Header: "IMAGE"},
		{Field: "Replicas", Header: "REPLICAS"},
		{Field: "CreatedAt", Header: "CREATED AT", Hidden: true},
		{Field: "Current", Header: "CURRENT", Hidden: true},
	}
}

// historyRows returns the rows for list, which is ordered oldest first.
func historyRows(list []entry, noTrunc bool, now time.Time) (rows []render.Row) {
	for i, r := range slices.Backward(list) {
		rows = append(rows, render.Row{
			"Number":    strconv.FormatUint(r.GetNumber(), 10),
			"Current":   i == len(list)-1,
			"Created":   human.Ago(r.GetCreatedAt(), now),
			"CreatedAt": r.GetCreatedAt().AsTime().Format(time.RFC3339),
			"Outcome":   string(r.outcome),
			"Image":     human.Image(pod.Image(r.GetSpec().GetTask(), r.GetImages()), noTrunc),
			"Replicas":  replicas(r.GetSpec()),
		})
	}
	return rows
}

// replicas formats a spec's desired replica count. A global service has none.
func replicas(s *clusterpb.ServiceSpec) string {
	if spec.IsGlobal(s) {
		return "global"
	}
	return strconv.FormatUint(uint64(spec.Replicas(s)), 10)
}

// entry is a service spec and the outcome of the rollout that it started.
type entry struct {
	*clusterpb.SpecRecord

	outcome swarm.UpdateState
}

// entries returns the service's earlier specs, oldest first, followed by the current spec, which is not in
// its history yet. A spec that started no rollout has no outcome. For the current spec version, the outcome is the
// rollout's current state.
func entries(svc *clusterpb.Service) (list []entry) {
	for _, r := range append(slices.Clip(svc.GetHistory()), rollout.Present(svc)) {
		e := entry{SpecRecord: r}
		switch {
		case !r.GetRolled():
		case r.GetSpecVersion() == svc.GetSpecVersion():
			e.outcome = docker.UpdateState(svc.GetUpdate().GetState())
		default:
			e.outcome = docker.Outcome(r.GetOutcome())
		}
		list = append(list, e)
	}
	return list
}
