package cli

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/audit"
	"github.com/muster/muster/cli/auth"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/contextcmd"
	"github.com/muster/muster/cli/dashboard"
	"github.com/muster/muster/cli/file"
	"github.com/muster/muster/cli/help"
	"github.com/muster/muster/cli/image"
	"github.com/muster/muster/cli/inside"
	"github.com/muster/muster/cli/internal/backupcmd"
	"github.com/muster/muster/cli/internal/complete"
	"github.com/muster/muster/cli/internal/delegate"
	"github.com/muster/muster/cli/internal/findings"
	"github.com/muster/muster/cli/internal/kube"
	"github.com/muster/muster/cli/internal/migrate"
	"github.com/muster/muster/cli/internal/notify"
	"github.com/muster/muster/cli/internal/route"
	"github.com/muster/muster/cli/internal/timeline"
	"github.com/muster/muster/cli/logs"
	"github.com/muster/muster/cli/network"
	"github.com/muster/muster/cli/node"
	"github.com/muster/muster/cli/service"
	"github.com/muster/muster/cli/stack"
	"github.com/muster/muster/cli/stats"
	"github.com/muster/muster/cli/swarm"
	"github.com/muster/muster/cli/system"
	"github.com/muster/muster/cli/taskcmd"
	"github.com/muster/muster/cli/user"
	"github.com/muster/muster/cli/volume"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/text"
)

// Root returns the muster command. Callers can pass additional subcommands, such as daemon.
func Root(env *command.Env, more ...*cobra.Command) *cobra.Command {
	images := image.New(env)
	images.AddCommand(delegate.ImageCommands(env)...)
	root := newRoot(env,
		swarm.New(env), node.New(env), service.New(env), network.New(env), route.New(env), file.NewSecret(env), file.NewConfig(env), volume.New(env), images,
		logs.NewCommand(env), taskcmd.NewCommand(env), taskcmd.NewWaitCommand(env), newInspectCommand(env),
		system.New(env), system.NewEventsCommand(env), system.NewInfoCommand(env), newVersionCommand(env),
		stack.New(env), stats.New(env), audit.NewCommand(env), notify.New(env),
		user.New(env), user.NewRole(env), user.NewToken(env), auth.New(env), contextcmd.New(env),
		backupcmd.New(env),
		dashboard.NewCommand(env), kube.New(env), findings.NewCommand(env), timeline.NewCommand(env), migrate.NewCommand(env),
	)
	root.AddCommand(slices.Concat(inside.Commands(env), imageShortcuts(env), delegate.Commands(env), more)...)
	// Parse global flags before the command's own flags, because the names can collide. As in Docker, "service create"
	// has its own --host NAME:IP in addition to the global --host.
	root.TraverseChildren = true
	addCompletion(root)
	groupByTopic(root)
	complete.Arguments(env, root)
	delegate.Share(env, root)
	addStale(root)
	addPreviewAliases(root)
	setUsageDefaults(root)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Name() == cobra.ShellCompRequestCmd {
			complete.Flags(env, root)
		}
		cmd.SetContext(withIntent(cmd))
		return makeRepeatable(cmd, env)
	}
	fs := root.PersistentFlags()
	// These flags default to empty, so that an omitted flag can be detected. If a flag is omitted, its environment
	// variable takes precedence over the built-in default.
	fs.StringVarP(&env.Host, "host", "H", env.Host, "daemon to connect to: unix:///PATH, tcp://HOST[:PORT] or ssh://[USER@]HOST [$MUSTER_HOST]")
	flags.Default(fs.Lookup("host"), client.DefaultHost)
	fs.StringVar(&env.Context, "context", env.Context, "context to use instead of the current one [$MUSTER_CONTEXT]")
	command.CompleteFlagFrom(env, root, "context", contextcmd.Names)
	fs.StringVar(&env.Identity, "identity", env.Identity, "directory of the node certificate to present to a tcp host [$MUSTER_IDENTITY]")
	flags.Default(fs.Lookup("identity"), client.DefaultIdentity)
	help.Install(root, func() int { return help.Width(env.Getenv("COLUMNS"), env.Width) })
	root.Long = introduction(root)
	return root
}

func newRoot(env *command.Env, commands ...*cobra.Command) *cobra.Command {
	root := command.Group("muster", "Build images, and run containers on one host or a cluster", commands...)
	root.Version = env.Version
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.Err)
	root.SetFlagErrorFunc(command.BadFlag)
	return root
}

// rootFor returns the muster command for a command line. The daemon's child processes are hidden commands. They run as
// long as the node, so they do not keep the other commands in memory.
func rootFor(env *command.Env, args []string, more []*cobra.Command) *cobra.Command {
	for _, c := range more {
		if c.Hidden && len(args) > 0 && args[0] == c.Name() {
			return newRoot(env, c)
		}
	}
	return Root(env, more...)
}

// makeRepeatable makes a command safe to rerun after an unknown outcome. The commands "daemon" and "dashboard" are
// exempt. So is "migrate", whose rerun omits the writes that have succeeded.
func makeRepeatable(cmd *cobra.Command, env *command.Env) error {
	if name := cmd.Name(); name == "daemon" || name == "dashboard" || name == "migrate" {
		return nil
	}
	ctx, err := command.Repeatable(cmd.Context(), env)
	if err == nil {
		cmd.SetContext(ctx)
	}
	return err
}

// addCompletion adds cobra's shell completion commands as a regular group that rejects unknown subcommands. PowerShell
// is offered only on Windows. The commands capture root's output writer during this call, so set the writer first.
func addCompletion(root *cobra.Command) {
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	root.InitDefaultCompletionCmd()
	theirs, _, err := root.Find([]string{"completion", "bash"})
	if err != nil {
		return // cobra added no completion command
	}
	shells := theirs.Parent().Commands()
	root.RemoveCommand(theirs.Parent())
	theirs.Parent().RemoveCommand(shells...)
	shells = slices.DeleteFunc(slices.Clone(shells), func(c *cobra.Command) bool { return c.Name() == "powershell" && runtime.GOOS != "windows" })
	root.AddCommand(command.Group("completion", "Generate a shell completion script", shells...))
}

// setUsageDefaults stops cobra from adding "[flags]" to usage lines, which already show their
// options.
func setUsageDefaults(cmd *cobra.Command) {
	cmd.DisableFlagsInUseLine = true
	for _, c := range cmd.Commands() {
		setUsageDefaults(c)
	}
}

// checkArgs rejects arguments that are not valid UTF-8 before anything runs, because API messages
// cannot carry them.
func checkArgs(args []string) error {
	for i, a := range args {
		if !utf8.ValidString(a) {
			return command.Misusef("argument %d, %s, is not valid UTF-8", i+1, text.Quote(a))
		}
	}
	return nil
}

// execute also returns the selected command, or nil if cobra did not select one.
func execute(ctx context.Context, env *command.Env, root *cobra.Command, args []string) (*cobra.Command, error) {
	if err := checkArgs(args); err != nil {
		return nil, err
	}
	if diverted, err := delegate.Divert(ctx, env, root, args); diverted {
		return nil, err
	}
	cmd, err := root.ExecuteContextC(ctx)
	hasStackForm := slices.Contains([]string{"muster exec", "muster logs", "muster restart"}, cmd.CommandPath())
	if err != nil && hasStackForm && cmd.Flags().NArg() == 0 {
		err = fmt.Errorf(`%w; for a stack, use "muster stack %s"`, err, cmd.Name())
	}
	return cmd, err
}

// Run runs the command line args and returns the exit status. It writes errors to env.Err.
func Run(ctx context.Context, env *command.Env, args []string, more ...*cobra.Command) int {
	out := &command.Output{Writer: env.Out}
	env.Out = out
	env.CancelDialWith(ctx)
	root := rootFor(env, args, more) //nolint:contextcheck // commands get their context from ExecuteContext
	root.SetArgs(args)
	cmd, err := execute(ctx, env, root, args)
	if err == nil {
		err = out.Err()
	}
	if err != nil {
		err = command.Misused("muster", err)
		command.Report(env.Err, err)
		explainNotFound(ctx, env, cmd, args, err)
	}
	return command.ExitStatus(err)
}
