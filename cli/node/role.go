package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/poll"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/finding/deadvoter"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/role"
)

const (
	// roleTimeout is the default wait for a role change.
	roleTimeout = 2 * time.Minute
	// rolePoll is the polling interval. roleProgressDelay is the delay before progress is reported.
	rolePoll          = 100 * time.Millisecond
	roleProgressDelay = 3 * time.Second
)

const roleExitHelp = `Exit status:
    0  all nodes have the role
    1  rejected or failed
    2  invalid flag, argument or value; nothing was changed
    5  timed out; the change continues in the background
  130  interrupted; the change continues in the background`

// roleChange assigns a role to nodes.
type roleChange struct {
	env     *command.Env
	nodes   controlpb.NodeServiceClient
	to      clusterpb.NodeRole
	detach  bool
	timeout time.Duration
	// self is the ID of the node that the client is connected to, if known.
	self string
}

func newPromoteCommand(env *command.Env) *cobra.Command {
	return newRoleCommand(env, role.Manager, &cobra.Command{
		Use:   "promote [OPTIONS] NODE [NODE...]",
		Short: "Promote workers to managers",
		Long:  "Promote workers to managers, and wait until each has replicated the cluster state and is a voting member. Their tasks keep running.",
	})
}

func newDemoteCommand(env *command.Env) *cobra.Command {
	return newRoleCommand(env, role.Worker, &cobra.Command{
		Use:   "demote [OPTIONS] NODE [NODE...]",
		Short: "Demote managers to workers",
		Long: "Demote managers to workers, and wait until each is no longer a voting member and, unless it is down, has deleted its copy of the cluster state. " +
			"Their tasks keep running. A demotion that would leave no quorum is rejected.",
	})
}

func newRoleCommand(env *command.Env, to clusterpb.NodeRole, cmd *cobra.Command) *cobra.Command {
	c := roleChange{env: env, to: to, timeout: roleTimeout}
	cmd.Long += "\n\n" + roleExitHelp
	cmd.Args = command.MinArgs(1)
	cmd.RunE = func(cmd *cobra.Command, names []string) error { return c.run(cmd.Context(), names) }
	flags.On(cmd.Flags(), &c.detach, "detach", "d", "do not wait for the role change to complete")
	flags.Default(flags.Var(cmd.Flags(), "timeout", "", "maximum time to wait for each node; 0 is unlimited", flags.Limit, flags.Into(&c.timeout)), "2m")
	return cmd
}

// run changes nothing unless every name resolves to a node.
func (c roleChange) run(ctx context.Context, names []string) error {
	conn, err := c.env.Control()
	if err != nil {
		return err
	}
	c.nodes, c.self = controlpb.NewNodeServiceClient(conn), selfID(ctx, c.env)
	var targets []*controlpb.NodeView
	for _, name := range names {
		v, err := get(ctx, c.env, c.nodes, name)
		if err != nil {
			return err
		}
		targets = append(targets, v)
	}
	slices.SortStableFunc(targets, func(a, b *controlpb.NodeView) int { return c.priority(a) - c.priority(b) })
	if err := noun.ForEach(targets, func(v *controlpb.NodeView) error { return c.change(ctx, v.GetNode()) }); err != nil {
		return err
	}
	c.warn(ctx, conn)
	return nil
}

// warn prints a warning after a promotion, if another manager is unreachable.
func (c roleChange) warn(ctx context.Context, conn grpc.ClientConnInterface) {
	if c.to != role.Manager {
		return
	}
	for _, warning := range deadvoter.Warnings(ctx, conn) {
		c.env.Warn(command.Printable(warning))
	}
}

// priority returns a node's position in the order of role changes. Unreachable managers come first, because they no
// longer contribute to the quorum. The node that the client is connected to comes last.
func (c roleChange) priority(v *controlpb.NodeView) int {
	switch {
	case v.GetNode().GetId() == c.self:
		return 1
	case v.GetManager() == controlpb.NodeView_REACHABILITY_UNREACHABLE:
		return -1
	}
	return 0
}

func (c roleChange) change(ctx context.Context, n *clusterpb.Node) error {
	name, word := lifecycle.NodeName(n), docker.Role(c.to)
	if role.Desired(n) == c.to && role.Pending(n) == "" {
		fmt.Fprintf(c.env.Out, "Node %s is already a %s.\n", name, word)
		return nil
	}
	if _, err := (updateOptions{node: n.GetId(), role: c.to}).write(ctx, c.env, c.nodes); err != nil {
		return err
	}
	if c.detach {
		fmt.Fprintf(c.env.Out, "Node %s is becoming a %s.\n", name, word)
		return nil
	}
	if err := c.wait(ctx, n.GetId(), name); err != nil {
		return err
	}
	if c.to == role.Manager { // both messages match Docker's wording
		fmt.Fprintf(c.env.Out, "Node %s promoted to a manager in the swarm.\n", name)
	} else {
		fmt.Fprintf(c.env.Out, "Manager %s demoted in the swarm.\n", name)
	}
	return nil
}

// wait waits until the node has the role. If that takes long, it reports the pending step.
func (c roleChange) wait(ctx context.Context, id, name string) error {
	return poll.Loop{
		Period: rolePoll, Timeout: c.timeout, Interrupted: "the role change continues in the background", ReportDelay: roleProgressDelay,
		Report: func(pending string) {
			fmt.Fprintln(c.env.Err, command.Printable("muster: waiting for "+name+": "+pending))
		},
		TimedOut: func(pending string) error {
			return fmt.Errorf(`node %s is not a %s after %s: %s; the change continues in the background, see "muster swarm health"`,
				name, docker.Role(c.to), c.timeout, pending)
		},
	}.Run(ctx, func(ctx context.Context) (string, bool, error) {
		pending, err := c.pending(ctx, id)
		return pending, pending == "", err
	})
}

// pending returns the step that the change is waiting for, or "" once it is complete.
func (c roleChange) pending(ctx context.Context, id string) (string, error) {
	v, err := get(ctx, c.env, c.nodes, id)
	n := v.GetNode()
	switch {
	case c.to == role.Worker && id == c.self && call.IsOnWorker(err):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("the role change was accepted, but its progress cannot be read: %w", err)
	case role.Desired(n) != c.to:
		return "", fmt.Errorf("the role of node %s was changed back to %s in the meantime", hostname(n), docker.Role(role.Desired(n)))
	}
	pending := role.Pending(n)
	if message := n.GetStatus().GetMessage(); pending != "" && message != "" {
		pending += " (" + message + ")"
	}
	return pending, nil
}
