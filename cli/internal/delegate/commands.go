package delegate

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
)

// Commands returns the top-level commands that the helpers implement.
func Commands(env *command.Env) []*cobra.Command {
	builder := Compose.command(env, "builder COMMAND", "Manage builds and the build cache")
	builder.Aliases = []string{"buildx"}
	return append(ImageCommands(env),
		builder,
		Compose.command(env, "compose [OPTIONS] COMMAND", "Run a compose file on this node"),
		Container.command(env, "commit [OPTIONS] CONTAINER [REPOSITORY[:TAG]]", "Create an image from a container's changes"),
		Container.command(env, "container COMMAND", "Manage the containers on this node"),
		Container.command(env, "create [OPTIONS] IMAGE [COMMAND] [ARG...]", "Create a container without starting it"),
		Container.command(env, "diff CONTAINER", "List the files that a container has changed"),
		Container.command(env, "export [OPTIONS] CONTAINER", "Write a container's file system to a tar archive"),
		Container.command(env, "login [OPTIONS] [SERVER]", "Log in to a registry"),
		Container.command(env, "logout [SERVER]", "Log out from a registry"),
		Container.command(env, "port CONTAINER [PRIVATE_PORT[/PROTO]]", "List the published ports of a container"),
		Container.command(env, "prune [OPTIONS]", "Remove all stopped containers"),
		Container.command(env, "ps [OPTIONS]", "List the containers on this node"),
		Container.command(env, "rename CONTAINER NEW_NAME", "Rename a container"),
		Container.command(env, "rm [OPTIONS] CONTAINER [CONTAINER...]", "Remove containers"),
		Container.command(env, "run [OPTIONS] IMAGE [COMMAND] [ARG...]", "Create and run a container on this node"),
		Container.command(env, "search [OPTIONS] TERM", "Search a registry for images"),
		Container.command(env, "start [OPTIONS] CONTAINER [CONTAINER...]", "Start stopped containers"),
		Container.command(env, "stop [OPTIONS] CONTAINER [CONTAINER...]", "Stop running containers"),
		Container.command(env, "update [OPTIONS] CONTAINER [CONTAINER...]", "Change the limits or restart policy of containers"),
	)
}

// ImageCommands returns the subcommands of "muster image" that the helpers implement.
func ImageCommands(env *command.Env) []*cobra.Command {
	return []*cobra.Command{
		Compose.command(env, "build [OPTIONS] PATH|URL|-", "Build an image from a Dockerfile"),
		Container.command(env, "import [OPTIONS] FILE|URL|- [REPOSITORY[:TAG]]", "Create an image from a file system archive"),
	}
}

// KubeCheck returns the command "muster kube check".
func KubeCheck(env *command.Env) *cobra.Command {
	return Kube.command(env, "check [OPTIONS]", "Check Kubernetes manifests without a cluster")
}

// command returns a muster command that runs the helper program with the same command path and arguments.
func (p Program) command(env *command.Env, use, short string) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, DisableFlagParsing: true,
		Long: fmt.Sprintf("%s.\n\nThe helper program %s implements this command, and shows its options for --help.", short, p),
		// Disable the root's hook, which applies MUSTER_RETRY. That retry mechanism works only if a command sends its
		// requests in a fixed order, and the order of a helper's requests can vary.
		PersistentPreRun: func(*cobra.Command, []string) {},
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := p.find(); err != nil && len(args) == 1 && (args[0] == "--help" || args[0] == "-h") {
				return cmd.Help()
			}
			return p.handOver(cmd.Context(), env, append(pathOf(cmd), args...)...)
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return p.complete(cmd, env, append(args, toComplete))
		},
	}
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if p.Run(cmd.Root().Context(), env, Streams{Out: cmd.OutOrStdout()}, append(pathOf(cmd), "--help")...) != nil {
			cmd.Root().HelpFunc()(cmd, args)
		}
	})
	return cmd
}

// pathOf returns the words that select cmd in its helper program. They omit "muster", and the "kube" of muster-kube.
func pathOf(cmd *cobra.Command) []string {
	words := strings.Fields(cmd.CommandPath())[1:]
	if words[0] == "kube" {
		return words[1:]
	}
	return words
}

// complete returns the program's completions of the last of args. It ignores errors, because a shell cannot show them.
func (p Program) complete(cmd *cobra.Command, env *command.Env, args []string) ([]cobra.Completion, cobra.ShellCompDirective) {
	env.Patience = time.Second
	var out bytes.Buffer
	err := p.Run(cmd.Root().Context(), env, Streams{Out: &out}, slices.Concat([]string{cobra.ShellCompRequestCmd}, pathOf(cmd), args)...)
	// Each line is a completion, except for the last, which is ":DIRECTIVE".
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	last := len(lines) - 1
	directive, badDirective := strconv.Atoi(strings.TrimPrefix(lines[last], ":"))
	if err != nil || badDirective != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return lines[:last], cobra.ShellCompDirective(directive)
}
