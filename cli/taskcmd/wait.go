package taskcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/eventstream"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

const waitExitHelp = `Exit status:
    0  every task stopped with an exit code, zero or not
    1  a task was not found, or stopped without an exit code
    5  timed out`

// NewWaitCommand returns "muster wait", which is also "muster task wait".
func NewWaitCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "wait [OPTIONS] TASK [TASK...]",
		Short: "Wait until tasks stop, then print their exit codes",
		Long: "Wait until tasks stop, then print their exit codes. " + namesHelp +
			" \"muster service wait\" waits for an entire job.\n\n" + waitExitHelp,
		Args: command.MinArgs(1),
	}
	var timeout time.Duration
	flags.Var(cmd.Flags(), "timeout", "", "maximum time to wait; 0 waits as long as the tasks are running", flags.Limit, flags.Into(&timeout))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		// Use a timer, not a deadline: gRPC would send a deadline to the server, which might end the
		// call first.
		ctx, cancel := context.WithCancelCause(cmd.Context())
		defer cancel(nil)
		if timeout > 0 {
			late := &command.StatusError{Status: command.ExitTimeout, Err: fmt.Errorf("not all tasks have stopped after %s", timeout)}
			defer time.AfterFunc(timeout, func() { cancel(late) }).Stop()
		}
		if err := runWait(ctx, env, args); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		return nil
	}
	return cmd
}

func runWait(ctx context.Context, env *command.Env, names []string) error {
	conn, err := env.Control()
	if err != nil {
		return err
	}
	// Look up all tasks before waiting for any of them. During the wait, a slot's name may start to resolve to a
	// replacement task.
	tasks := make([]*clusterpb.Task, len(names))
	for i, name := range names {
		if tasks[i], err = find(ctx, conn, name); err != nil {
			return err
		}
	}
	return noun.ForEach(tasks, func(t *clusterpb.Task) error {
		end, err := await(ctx, env, conn, t)
		if err != nil {
			return err
		}
		if end.code == "" {
			return fmt.Errorf("task %s stopped without an exit code: %s", pod.ShortName(t), cmp.Or(end.reason, "it was removed"))
		}
		fmt.Fprintln(env.Out, end.code)
		return nil
	})
}

// taskResult is a task's result. code is empty if no process left an exit code.
type taskResult struct{ code, reason string }

var errResultReceived = errors.New("task result received")

// await waits for a task to exit. It reads the result from the events that occurred after t's version, because the task
// object may be deleted as soon as the task has exited.
func await(ctx context.Context, env *command.Env, conn grpc.ClientConnInterface, t *clusterpb.Task) (*taskResult, error) {
	end := resultOf(t)
	if end != nil {
		return end, nil
	}
	request := &eventspb.WatchEventsRequest{
		After:   &eventspb.Position{Index: t.GetVersion()},
		Filters: []string{"task=" + t.GetId(), "event=" + event.Die, "event=" + event.Destroy},
	}
	err := client.FollowEvents(ctx, eventspb.NewEventServiceClient(conn), request, func(r *eventspb.WatchEventsResponse) error {
		if events := r.GetEvents(); len(events) > 0 {
			end = &taskResult{events[0].GetAttributes()[event.ExitCode], events[0].GetReason()}
		} else if r.GetGap() != nil { // the exit event may be among the dropped events
			now, err := find(ctx, conn, t.GetId())
			if err != nil {
				return err
			}
			end = resultOf(now)
		}
		if end != nil {
			return errResultReceived
		}
		return nil
	}, eventstream.Warn(env))
	if end == nil {
		return nil, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	return end, nil
}

// resultOf returns the task's result, or nil if the task is not in a terminal state.
func resultOf(t *clusterpb.Task) *taskResult {
	switch s := t.GetStatus(); {
	case !lifecycle.Ended(s.GetState()):
		return nil
	case pod.HasExitCode(s):
		return &taskResult{code: strconv.Itoa(int(pod.ExitCode(s)))}
	default:
		return &taskResult{reason: cmp.Or(s.GetErr(), t.GetDesiredReason())}
	}
}
