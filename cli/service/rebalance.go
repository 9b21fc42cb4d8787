package service

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/cli/progress"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/rollout"
)

// rebalancePoll is the polling interval for a rebalance. A move takes seconds.
const rebalancePoll = 500 * time.Millisecond

const rebalanceExitHelp = `Exit status:
    0  balanced; with --detach, started
    1  rejected, or a move failed
    2  invalid flag, argument or value; nothing was changed
    5  timed out; the rebalance continues in the background
  130  interrupted; the rebalance continues in the background`

type rebalanceOptions struct {
	progress.Wait
	plan bool
}

func newRebalanceCommand(env *command.Env) *cobra.Command {
	var opts rebalanceOptions
	cmd := &cobra.Command{
		Use:   "rebalance [OPTIONS] SERVICE",
		Short: "Move tasks of a service to less loaded nodes",
		Long: "Move tasks of a service to less loaded nodes, one at a time. A task stops once its replacement has served for the\n" +
			"service's --update-monitor period. If a replacement fails, the old task keeps running and the rebalance stops.\n\n" + rebalanceExitHelp,
		Args: command.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return runRebalance(cmd.Context(), env, args[0], opts) },
	}
	opts.AddFlags(cmd.Flags())
	flags.On(cmd.Flags(), &opts.plan, "plan", "", "show which tasks would move, without moving them")
	return cmd
}

func runRebalance(ctx context.Context, env *command.Env, service string, opts rebalanceOptions) error {
	conn, err := env.Control()
	if err != nil {
		return err
	}
	services := controlpb.NewServiceServiceClient(conn)
	response, err := services.RebalanceService(ctx, &controlpb.RebalanceServiceRequest{Service: service, Plan: opts.plan})
	if err != nil {
		return err
	}
	warn(env, response.GetWarnings())
	if opts.plan {
		return showMoves(ctx, env, controlpb.NewNodeServiceClient(conn), response.GetPlan())
	}
	fmt.Fprintln(env.Out, service)
	if opts.Detach {
		return nil
	}
	return awaitRebalance(ctx, env, services, response.GetService(), opts.Wait)
}

func showMoves(ctx context.Context, env *command.Env, nodes controlpb.NodeServiceClient, moves []*controlpb.PlannedMove) error {
	if len(moves) == 0 {
		fmt.Fprintln(env.Out, "No task would move.")
		return nil
	}
	names, err := task.Resolve(ctx, nodes)
	if err != nil {
		return err
	}
	rows := make([]render.Row, len(moves))
	for i, m := range moves {
		rows[i] = render.Row{
			"Slot": strconv.FormatUint(uint64(m.GetSlot()), 10), "Task": id.Short(m.GetTaskId()),
			"From": names.Node(m.GetFromNodeId()), "To": names.Node(m.GetToNodeId()),
		}
	}
	return render.Table{
		{Field: "Slot", Header: "SLOT"},
		{Field: "Task", Header: "TASK"},
		{Field: "From", Header: "FROM"},
		{Field: "To", Header: "TO"},
	}.Write(env.Out, "", rows)
}

// awaitRebalance waits for the rebalance to finish. The wait needs no timeout of its own, because managers apply the
// service's progress deadline to each move.
func awaitRebalance(ctx context.Context, env *command.Env, services controlpb.ServiceServiceClient, svc *clusterpb.Service, opts progress.Wait) error {
	const continues = "the rebalance continues in the background"
	name := svc.GetSpec().GetName()
	loop := poll.Loop{
		Period: rebalancePoll, Timeout: opts.Timeout, Interrupted: continues,
		TimedOut: func(moved string) error {
			return fmt.Errorf("service %s: %s in %s; %s", name, moved, opts.Timeout, continues)
		},
	}
	if !opts.Quiet {
		loop.Report = func(moved string) { fmt.Fprintf(env.Err, "%s: %s\n", name, moved) }
	}
	return loop.Run(ctx, func(ctx context.Context) (string, bool, error) {
		current, err := getService(ctx, services, svc.GetId(), 0)
		r := current.GetRebalance()
		moved := fmt.Sprintf("%d of %d tasks moved", r.GetMoved(), r.GetPlanned())
		if r.GetPlanned() == 0 {
			moved = "no task has a better node"
		}
		if r.GetErr() != "" {
			err = fmt.Errorf("service %s: the rebalance stopped with %s: %s", name, moved, r.GetErr())
		}
		return moved, !rollout.IsRebalancing(current), err
	})
}
