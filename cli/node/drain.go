package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/drain"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
)

const (
	// drainPoll is the polling interval for a drain. The client polls because the API cannot stream a node's tasks. The
	// interval is short enough, because a drain takes at least a few seconds.
	drainPoll = 500 * time.Millisecond
	// reasonPollCount is the number of polls between two queries for the reasons why tasks are left.
	reasonPollCount = 10
	// reasonTimeout limits such a query.
	reasonTimeout = 5 * time.Second
)

// waitEmpty waits until no task is left on a node, and reports progress.
func waitEmpty(
	ctx context.Context, env *command.Env, tasks controlpb.TaskServiceClient, volumes controlpb.VolumeServiceClient,
	names task.Names, node string, limit time.Duration,
) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errDrainTimeout)
	defer cancel()
	var known []*clusterpb.Task // the result of the last successful poll
	lastPrinted, waits := "", ""
	for polls := 1; ; polls++ {
		left, err := tasksLeft(ctx, tasks, node)
		if err == nil && len(left) == 0 {
			return finishDrain(ctx, env, volumes, node, limit)
		}
		// A timeout is not a listing error. The manager may report DeadlineExceeded just before ctx expires
		// here.
		if err != nil && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("list the remaining tasks: %w", err)
		}
		if err == nil {
			if polls%reasonPollCount == 0 || waits != "" && len(left) != len(known) {
				waits = reasons(ctx, tasks, names, left)
			}
			known = left
		}
		if text := progressOf(len(left), waits); err == nil && text != lastPrinted {
			fmt.Fprintln(env.Err, text)
			lastPrinted = text
		}
		if wait.Sleep(ctx, drainPoll) {
			continue
		}
		if errors.Is(context.Cause(ctx), errDrainTimeout) && len(known) > 0 {
			waits = reasons(context.WithoutCancel(ctx), tasks, names, known)
		}
		return drainError(context.Cause(ctx), limit, waits)
	}
}

// finishDrain waits for the volumes that are moving to their standbys. They need the node after their tasks have exited.
func finishDrain(ctx context.Context, env *command.Env, volumes controlpb.VolumeServiceClient, node string, limit time.Duration) error {
	awaited := make(map[string]bool)
	for {
		all, err := client.ListVolumes(ctx, volumes)
		if errdefs.IsPermissionDenied(err) {
			env.Warn("you may not list volumes, so one may still be moving from the node to its standby")
			err = nil
		}
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("list the remaining volumes: %w", err)
		}
		done := err == nil
		for _, view := range all {
			name, m := view.GetVolume().GetId(), view.GetVolume().GetMove()
			switch {
			case !movekind.RulesOf(m).Planned() || m.GetSource() != node:
			case m.GetPhase() == volume.Failed && awaited[name]:
				return fmt.Errorf("the node is not drained, because volume %s has not moved to its standby: %s", name, m.GetErr())
			case volume.Moving(m):
				if !awaited[name] {
					fmt.Fprintf(env.Err, "draining: volume %s is moving to its standby\n", name)
				}
				awaited[name], done = true, false
			}
		}
		if done {
			fmt.Fprintln(env.Out, "drained: no task is left")
			return nil
		}
		if !wait.Sleep(ctx, drainPoll) {
			return drainError(context.Cause(ctx), limit, "; a volume is still moving to its standby")
		}
	}
}

// reasons explains the tasks that are left, as the suffix of a message. It returns "" if the query fails.
func reasons(ctx context.Context, tasks controlpb.TaskServiceClient, names task.Names, left []*clusterpb.Task) string {
	ctx, cancel := context.WithTimeout(ctx, reasonTimeout)
	defer cancel()
	text, err := drain.Explain(ctx, tasks, names, left)
	if err != nil {
		return ""
	}
	return "; " + text
}

func progressOf(left int, waits string) string {
	if left == 1 {
		return "draining: 1 task left" + waits
	}
	return fmt.Sprintf("draining: %d tasks left%s", left, waits)
}

// tasksLeft lists the non-terminal tasks on a node.
func tasksLeft(ctx context.Context, tasks controlpb.TaskServiceClient, node string) ([]*clusterpb.Task, error) {
	all, err := client.ListTasks(ctx, tasks, &controlpb.ListTasksRequest{NodeIds: []string{node}})
	return slices.DeleteFunc(all, func(t *clusterpb.Task) bool { return lifecycle.Ended(t.GetStatus().GetState()) }), err
}

var errDrainTimeout = errors.New("drain timed out")

func drainError(cause error, limit time.Duration, waits string) error {
	if errors.Is(cause, errDrainTimeout) {
		return &command.StatusError{Status: command.ExitTimeout, Err: fmt.Errorf("not drained in %s%s; the node keeps draining in the background", limit, waits)}
	}
	return &command.StatusError{Status: command.ExitInterrupted, Err: errors.New("interrupted: the node keeps draining in the background")}
}
