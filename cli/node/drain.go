package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/task"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
)

const (
	// drainPoll is the polling interval for a drain. The client polls because the API cannot stream a node's tasks. The
	// interval is short enough, because a drain takes at least a few seconds.
	drainPoll = 500 * time.Millisecond
	// reasonPollCount is the number of polls between two queries for the reason why tasks are pending.
	reasonPollCount = 10
)

// waitEmpty waits until no task is left on a node, and reports progress.
func waitEmpty(
	ctx context.Context, env *command.Env, tasks controlpb.TaskServiceClient, names task.Names, node string, limit time.Duration,
) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errDrainTimeout)
	defer cancel()
	lastPrinted, waits := "", ""
	for polls := 1; ; polls++ {
		left, err := tasksLeft(ctx, tasks, node)
		if err == nil && len(left) == 0 {
			fmt.Fprintln(env.Out, "drained: no task is left")
			return nil
		}
		if err == nil && polls%reasonPollCount == 0 {
			waits, err = pendingReason(ctx, tasks, names, left)
		}
		// A timeout is not a listing error. The manager may report DeadlineExceeded just before ctx expires
		// here.
		if err != nil && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("list the remaining tasks: %w", err)
		}
		if text := progressOf(len(left), waits); err == nil && text != lastPrinted {
			fmt.Fprintln(env.Err, command.Printable(text))
			lastPrinted = text
		}
		if !wait.Sleep(ctx, drainPoll) {
			return drainError(context.Cause(ctx), limit, waits)
		}
	}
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

// pendingReason explains why a replacement for one of the remaining tasks has no node. It returns "" if
// every replacement has one.
func pendingReason(ctx context.Context, tasks controlpb.TaskServiceClient, names task.Names, left []*clusterpb.Task) (string, error) {
	slots := make(map[string]bool)
	r := new(controlpb.ListTasksRequest)
	for _, t := range left {
		slots[names.Task(t)] = true
		r.ServiceIds = append(r.ServiceIds, t.GetServiceId())
	}
	slices.Sort(r.ServiceIds)
	r.ServiceIds = slices.Compact(r.ServiceIds)
	all, err := client.ListTasks(ctx, tasks, r)
	if err != nil {
		return "", err
	}
	var waits []string
	for _, t := range all {
		name, reason := names.Task(t), t.GetStatus().GetErr()
		if t.GetNodeId() == "" && slots[name] && reason != "" && !lifecycle.Ended(t.GetStatus().GetState()) {
			waits = append(waits, fmt.Sprintf("; %s is pending: %s", name, reason))
		}
	}
	if len(waits) == 0 {
		return "", nil
	}
	slices.Sort(waits)
	if len(waits) > 1 {
		return fmt.Sprintf("%s, and %d more", waits[0], len(waits)-1), nil
	}
	return waits[0], nil
}

var errDrainTimeout = errors.New("drain timed out")

func drainError(cause error, limit time.Duration, waits string) error {
	if errors.Is(cause, errDrainTimeout) {
		return &command.StatusError{Status: command.ExitTimeout, Err: fmt.Errorf("not drained in %s%s; the node keeps draining in the background", limit, waits)}
	}
	return &command.StatusError{Status: command.ExitInterrupted, Err: errors.New("interrupted: the node keeps draining in the background")}
}
