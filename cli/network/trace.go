package network

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/render"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func newTraceCommand(env *command.Env) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use:   "trace [OPTIONS] SERVICE|TASK NAME|ADDRESS:PORT[/PROTOCOL]",
		Short: "Diagnose connectivity from a task to a name or address",
		Long: "Resolve a name as the task does, connect from inside the task, and check the nodes at both ends for problems: " +
			"no shared network, tasks that are not accepting connections or not listening, broken tunnels, and firewalls that drop packets. For a service, the first running task is used. " +
			"If the target, or any task behind the name, does not respond, the exit status is 1 and the last line gives the reason.",
		Args: command.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runTrace(cmd.Context(), env, args[0], args[1], format)
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", `output format: json or a Go template`)
	return cmd
}

// traceResult is the machine-readable output of "network trace".
type traceResult struct {
	Steps []string
	Fault string
}

func runTrace(ctx context.Context, env *command.Env, from, to, format string) error {
	if err := render.CheckInspect(format, "json"); err != nil {
		return err
	}
	conn, err := env.Control()
	if err != nil {
		return err
	}
	r, err := controlpb.NewNetworkServiceClient(conn).TraceConnection(ctx, &controlpb.TraceConnectionRequest{From: from, To: to})
	if err != nil {
		return err
	}
	if format != "" {
		if err := render.Inspect(env.Out, format, []any{traceResult{append([]string{}, r.GetSteps()...), r.GetFault()}}); err != nil {
			return err
		}
	} else {
		for _, line := range r.GetSteps() {
			fmt.Fprintln(env.Out, command.Printable(line))
		}
	}
	if r.GetFault() != "" {
		return errors.New(r.GetFault())
	}
	return nil
}
