package delegate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// shared lists the top-level commands that take both tasks and standalone containers.
var shared = []string{"attach", "cp", "exec", "inspect", "kill", "logs", "pause", "restart", "stats", "top", "unpause", "wait"}

// Share extends the help and the completions of root's shared commands to standalone containers.
func Share(env *command.Env, root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if !slices.Contains(shared, cmd.Name()) {
			continue
		}
		cmd.Long += fmt.Sprintf("\n\nFor a standalone container, this command is \"muster container %s\" and has its options. "+
			"A task or service with the same name takes precedence.", cmd.Name())
		if tasks := cmd.ValidArgsFunction; tasks != nil {
			cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
				names, directive := tasks(cmd, args, toComplete)
				containers, _ := Container.complete(cmd, env, append(args, toComplete))
				return append(names, containers...), directive
			}
		}
	}
}

// Divert passes a command line to the Container helper if the command is in the shared list and its targets are
// standalone containers. Otherwise Divert returns false, and the root command must run the line. Divert also returns
// false in every ambiguous case, so that the root command reports the errors.
func Divert(ctx context.Context, env *command.Env, root *cobra.Command, args []string) (diverted bool, err error) {
	cmd, l, ok := sharedCommand(root, args)
	if !ok {
		return false, nil
	}
	l.takeInto(&env.Host, "host")
	l.takeInto(&env.Context, "context")
	l.takeInto(&env.Identity, "identity")
	targets := l.targets(cmd.Name())
	if len(targets) == 0 && cmd.Name() != "stats" {
		return false, nil
	}
	conn, err := env.Control()
	if err != nil {
		// Cache the error. Otherwise the root command would wait for the timeout or prompt for an ssh password a second
		// time.
		env.Control = func() (grpc.ClientConnInterface, error) { return nil, err }
		return false, nil // let the root command run, so that a usage error takes precedence over err
	}
	r := resolver{conn}
	container := slices.IndexFunc(targets, func(name string) bool { return r.isContainer(ctx, name) })
	if container < 0 && !r.onlyContainers(ctx, cmd.Name(), targets) {
		return false, nil
	}
	for _, name := range targets {
		if container >= 0 && name != targets[container] && r.isTask(ctx, name, false) && !r.isContainer(ctx, name) {
			return true, command.Misusef("%s is a standalone container and %s is a task or service: use a separate command for each",
				text.Quote(targets[container]), text.Quote(name))
		}
	}
	return true, Container.handOver(ctx, env, append(pathOf(cmd), l.words()...)...)
}

// sharedCommand parses a command line that may apply to standalone containers.
func sharedCommand(root *cobra.Command, args []string) (cmd *cobra.Command, l line, ok bool) {
	if !slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(shared, arg) }) {
		return nil, l, false
	}
	cmd, rest, err := root.Traverse(args)
	if err != nil || cmd.Parent() != root || !slices.Contains(shared, cmd.Name()) {
		return nil, l, false
	}
	l, err = parseLine(cmd, rest)
	kind := l.take("type")
	return cmd, l, err == nil && l.take("help") == "" && (kind == "" || kind == "container")
}

// resolver resolves a target's name to a task, a service or a standalone container.
type resolver struct{ conn grpc.ClientConnInterface }

// isContainer reports whether name refers to a standalone container. A task or service with the same name takes
// precedence. If name is only a prefix of the container's ID, then even a task or service whose ID has that prefix
// takes precedence.
func (r resolver) isContainer(ctx context.Context, name string) bool {
	found, err := containerspb.NewContainerServiceClient(r.conn).LocateContainer(ctx, &containerspb.LocateContainerRequest{Name: name})
	if err != nil || !id.IsStandalone(found.GetContainerId()) {
		return false
	}
	return !r.isTask(ctx, name, !strings.HasPrefix(found.GetContainerId(), name))
}

// isTask reports whether name refers to a task or service. If exact is set, a prefix of an ID does not count.
func (r resolver) isTask(ctx context.Context, name string, exact bool) bool {
	ctx = call.AcceptStale(ctx) // standalone containers must be usable without a quorum
	if s, err := controlpb.NewServiceServiceClient(r.conn).GetService(ctx, &controlpb.GetServiceRequest{Service: name}); err == nil {
		if !exact || s.GetService().GetSpec().GetName() == name {
			return true
		}
	}
	t, err := controlpb.NewTaskServiceClient(r.conn).GetTask(ctx, &controlpb.GetTaskRequest{Task: name})
	return err == nil && (!exact || t.GetTask().GetId() == name || !strings.HasPrefix(t.GetTask().GetId(), name))
}

// onlyContainers reports whether a command's targets must be standalone containers. That can be true only if the node
// is not in a cluster. The error for a misspelled name is then "no such container", not advice to create a cluster.
func (r resolver) onlyContainers(ctx context.Context, name string, targets []string) bool {
	if _, err := Container.find(); err != nil || name == "inspect" || slices.Contains(targets, command.Self) {
		return false
	}
	status, err := nodepb.NewLocalServiceClient(r.conn).GetStatus(ctx, &nodepb.GetStatusRequest{})
	return err == nil && status.GetState() == nodepb.GetStatusResponse_STATE_INACTIVE
}
