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
		Short: "Find out why a task reaches something, or does not",
		Long: "Look up a name as a task does, connect from within the task, and ask the nodes at both ends what is in the way: " +
			"networks that are not shared, tasks that take no connections or do not listen, tunnels, firewalls. Of a service it is the first task that runs. " +
			"The exit status is 1, and the last line says why, if there is no answer, or not from all tasks behind the name.",
		Args: command.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runTrace(cmd.Context(), env, args[0], args[1], format)
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", `output format: json or a Go template`)
	return cmd
}

// traced is the machine-readable output of "network trace".
type traced struct {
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
		if err := render.Inspect(env.Out, format, []any{traced{append([]string{}, r.GetSteps()...), r.GetFault()}}); err != nil {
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
