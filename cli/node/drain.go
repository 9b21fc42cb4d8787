package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/drain"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/volume/movekind"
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

	drainContinues = "the node keeps draining in the background"
)

// waitEmpty waits until no task is left on a node, and reports progress.
func waitEmpty(
	ctx context.Context, env *command.Env, tasks controlpb.TaskServiceClient, volumes controlpb.VolumeServiceClient,
	names task.Names, node string, limit time.Duration,
) error {
	var known []*clusterpb.Task // the result of the last successful poll
	loop := poll.Loop{
		Period: drainPoll, Timeout: limit, Start: time.Now(), Interrupted: drainContinues,
		Report:   func(status string) { fmt.Fprintln(env.Err, status) },
		TimedOut: func(string) error { return notDrained(limit, reasons(ctx, tasks, names, known)) },
	}
	polls, waits := 0, ""
	err := loop.Run(ctx, func(ctx context.Context) (string, bool, error) {
		left, err := tasksLeft(ctx, tasks, node)
		if err != nil {
			return "", false, fmt.Errorf("list the remaining tasks: %w", err)
		}
		if len(left) == 0 {
			return "", true, nil
		}
		if polls++; polls%reasonPollCount == 0 || waits != "" && len(left) != len(known) {
			waits = reasons(ctx, tasks, names, left)
		}
		known = left
		return progressOf(len(left), waits), false, nil
	})
	if err != nil {
		return err
	}
	loop.TimedOut = func(string) error { return notDrained(limit, "; a volume is still moving to its standby") }
	if err := loop.Run(ctx, checkMoves(env, volumes, node)); err != nil {
		return err
	}
	fmt.Fprintln(env.Out, "drained: no task is left")
	return nil
}

// checkMoves waits for the volumes that are moving to their standbys. They need the node after their tasks have exited.
func checkMoves(env *command.Env, volumes controlpb.VolumeServiceClient, node string) poll.Check {
	awaited := make(map[string]bool)
	return func(ctx context.Context) (string, bool, error) {
		all, err := client.ListVolumes(ctx, volumes)
		if errdefs.IsPermissionDenied(err) {
			env.Warn("you may not list volumes, so one may still be moving from the node to its standby")
			return "", true, nil
		}
		if err != nil {
			return "", false, fmt.Errorf("list the remaining volumes: %w", err)
		}
		done := true
		for _, view := range all {
			name, m := view.GetVolume().GetId(), view.GetVolume().GetMove()
			switch {
			case !movekind.RulesOf(m).Planned() || m.GetSource() != node:
			case m.GetPhase() == volume.Failed && awaited[name]:
				return "", false, fmt.Errorf("the node is not drained, because volume %s has not moved to its standby: %s", name, m.GetErr())
			case volume.Moving(m):
				if !awaited[name] {
					fmt.Fprintf(env.Err, "draining: volume %s is moving to its standby\n", name)
				}
				awaited[name], done = true, false
			}
		}
		return "", done, nil
	}
}

// reasons explains the tasks that are left, as the suffix of a message. It returns "" if the query fails.
func reasons(ctx context.Context, tasks controlpb.TaskServiceClient, names task.Names, left []*clusterpb.Task) string {
	if len(left) == 0 {
		return ""
	}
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

func notDrained(limit time.Duration, waits string) error {
	return fmt.Errorf("not drained in %s%s; %s", limit, waits, drainContinues)
}
