package stats

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/samplecmd"
)

// showWeek prints the nodes' samples of the last week: all of them, or those of either services or nodes.
func showWeek(ctx context.Context, env *command.Env, o *samplecmd.Options, args []string) error {
	if len(args) == 0 {
		return o.Show(ctx, env, nil, nil)
	}
	if slices.Equal(args, []string{command.Self}) {
		id, err := command.NodeID(ctx, env, command.Self)
		if err != nil {
			return err
		}
		return o.ShowNodes(ctx, env, []string{id})
	}
	q, err := newQuery(ctx, env, nil)
	if err != nil {
		return err
	}
	for _, name := range args {
		// The name may be that of a removed service, which another team's service has taken since.
		if err := q.add(ctx, env, name); err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) {
			return err
		}
	}
	switch {
	case len(q.taskIDs) > 0:
		return command.Misusef("the history of a task lasts an hour: use --since with a duration of up to 1h, or name its service")
	case len(q.nodeIDs) == len(args):
		return o.ShowNodes(ctx, env, q.nodeIDs)
	case len(q.nodeIDs) > 0:
		return command.Misusef("for this period, name either services or nodes")
	}
	return o.ShowServices(ctx, env, args)
}
