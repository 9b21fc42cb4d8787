package task

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Select converts a command's arguments to a task request. If only some arguments are found, it returns a request for
// the found arguments, together with an error. If none is found, the request is nil.
type Select func(ctx context.Context, conn grpc.ClientConnInterface, args []string) (*controlpb.ListTasksRequest, error)

// Command finishes setting up cmd to list the tasks selected by its arguments. cmd must already have
// its names, help text and arguments.
func Command(env *command.Env, cmd *cobra.Command, which Select) *cobra.Command {
	var (
		opts      options
		noResolve bool
		pods      bool // some task has several containers
	)
	flags.On(cmd.Flags(), &noResolve, "no-resolve", "", "show IDs instead of names")
	flags.On(cmd.Flags(), &opts.noTrunc, "no-trunc", "", "do not truncate output")
	return noun.List[grpc.ClientConnInterface, *clusterpb.Task]{
		Connect: env.Control,
		Table:   func() render.Table { return table(pods) },
		Filters: filters(),
		Find: func(ctx context.Context, conn grpc.ClientConnInterface, args []string, f filter.Values) ([]*clusterpb.Task, error) {
			request, errSelect := which(ctx, conn, args)
			if request == nil {
				return nil, errSelect
			}
			tasks, err := find(ctx, env, controlpb.NewTaskServiceClient(conn), request, f)
			if err == nil && !noResolve {
				opts.names, err = Resolve(ctx, controlpb.NewNodeServiceClient(conn))
			}
			if err != nil {
				return nil, errors.Join(errSelect, err)
			}
			for _, warning := range portConflicts(tasks, opts.names.warned) {
				env.Warn(warning)
			}
			pods = slices.ContainsFunc(tasks, func(t *clusterpb.Task) bool { return pod.Several(t.GetSpec()) })
			return tasks, errSelect
		},
		Compare: human.CompareTasks,
		Rows:    func(tasks []*clusterpb.Task) []render.Row { return rows(tasks, opts, env.Now()) },
	}.Command(env, cmd)
}

// options control how tasks are shown. If the names field is zero, IDs are shown.
type options struct {
	names   Names
	noTrunc bool
}

// find lists the tasks that match request, on the nodes that the filter names.
func find(ctx context.Context, env *command.Env, api controlpb.TaskServiceClient, request *controlpb.ListTasksRequest, f filter.Values) ([]*clusterpb.Task, error) {
	for _, name := range f["node"] {
		node, err := command.NodeID(ctx, env, name)
		if err != nil {
			return nil, err
		}
		request.NodeIds = append(request.NodeIds, node)
	}
	tasks, err := client.ListTasks(ctx, api, request)
	if err != nil {
		return nil, fmt.Errorf("list tasks: %w", err)
	}
	if tasks == nil {
		return []*clusterpb.Task{}, nil // non-nil, so that the empty list is shown
	}
	return tasks, nil
}

func filters() []filter.Filter[*clusterpb.Task] {
	return []filter.Filter[*clusterpb.Task]{
		filter.Prefix("id", (*clusterpb.Task).GetId),
		filter.Prefix("name", pod.ShortName),
		{Key: "run", Match: func(f filter.Values, t *clusterpb.Task) bool {
			return f.Match("run", strconv.FormatUint(t.GetRun(), 10))
		}},
		{Key: "node"}, // find applies this filter
		filter.Labels("label", func(t *clusterpb.Task) map[string]string { return pod.Main(t.GetSpec()).GetLabels() }),
		{Key: "desired-state", Check: checkState, Match: func(f filter.Values, t *clusterpb.Task) bool {
			return f.Match("desired-state", lifecycle.Name(docker.DesiredState(t))) || f.Match("desired-state", lifecycle.Name(t.GetDesired()))
		}},
	}
}

func checkState(f filter.Values) error {
	for _, state := range f["desired-state"] {
		if _, ok := lifecycle.Parse(state); !ok {
			return command.Misusef("--filter %q: unknown task state %q; use a state such as running, shutdown or ready", "desired-state="+state, state)
		}
	}
	return nil
}
