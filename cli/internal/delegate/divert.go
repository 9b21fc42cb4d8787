package delegate

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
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
// standalone containers. Otherwise Divert returns false, and the root command must run the line. If the kind of a
// target cannot be determined, Divert returns true and the reason.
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
	conn, dialErr := env.Control()
	if dialErr != nil {
		// Cache the error. Otherwise the root command would wait for the timeout or prompt for an ssh password a second
		// time.
		env.Control = func() (grpc.ClientConnInterface, error) { return nil, dialErr }
		return false, nil //nolint:nilerr // let the root command run, so that a usage error takes precedence over dialErr
	}
	r := resolver{conn, cmd.Name(), env.Err}
	found, err := r.hasContainers(ctx, targets)
	if err != nil {
		return true, err
	}
	if !found && !r.onlyContainers(ctx, targets) {
		return false, nil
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
