package stack

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/flags"
)

// projectName returns the name that "stack deploy" gives the stack of the working directory. The error recommends the
// given argument or flag instead.
func projectName(ctx context.Context, env *command.Env, instead string) (string, error) {
	m, err := loadProject(ctx, env)
	if err != nil {
		cause := strings.TrimSuffix(command.Text(err), ": specify a file with --compose-file") // only deploys have that flag
		return "", command.Misusef("specify %s, or run the command in a project's directory: %s", instead, cause)
	}
	return m.ProjectName(), nil
}

// loadProject reads the compose files of the working directory, with the given profiles.
func loadProject(ctx context.Context, env *command.Env, profiles ...string) (*model.Model, error) {
	opts := model.Options{Dir: env.Dir, Environ: env.Environ, Stdin: strings.NewReader(""), Profiles: profiles}
	m, err := model.Load(ctx, opts)
	if err != nil { // a required variable may be set only for deploys
		opts.SkipInterpolation = true
		m, err = model.Load(ctx, opts)
	}
	return m, err
}

func addStackFlag(cmd *cobra.Command, name *string) {
	flags.Var(cmd.Flags(), "stack", "", "name of the stack (default the Compose project's name)", flags.Name, flags.Into(name))
}

// withStackFlag returns the arguments of a command that takes only stacks. flag is the value of --stack.
func withStackFlag(flag string, args []string) ([]string, error) {
	if flag == "" {
		return args, nil
	}
	if i := slices.IndexFunc(args, func(arg string) bool { return arg != flag }); i >= 0 {
		return nil, command.Misusef("--stack %s conflicts with the argument %q: the command applies to a whole stack, and takes no service", flag, args[i])
	}
	return []string{flag}, nil
}

// inProject makes STACK, the first argument of cmd, optional, and adds --stack as an alternative.
func inProject(env *command.Env, cmd *cobra.Command) *cobra.Command {
	about, rest, _ := strings.Cut(cmp.Or(cmd.Long, cmd.Short+"."), "\n\n")
	cmd.Long = strings.TrimSpace(about + " STACK defaults to the name of the Compose project.\n\n" + rest)
	var flag string
	addStackFlag(cmd, &flag)
	run, takesServices := cmd.RunE, strings.Contains(cmd.Use, "SERVICE")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		switch {
		case flag == "" && len(args) == 0:
			args = make([]string, 1)
			args[0], err = projectName(cmd.Context(), env, "STACK")
		case !takesServices:
			args, err = withStackFlag(flag, args)
		case flag != "":
			args = append([]string{flag}, args...)
		default:
			args, err = withProjectStack(cmd.Context(), env, args)
		}
		if err != nil {
			return err
		}
		return run(cmd, args)
	}
	return cmd
}

// withProjectStack returns the arguments [STACK] [SERVICE...] with the stack. It adds the project's stack if the first
// word is one of its services. It rejects words that are valid with and without that stack.
func withProjectStack(ctx context.Context, env *command.Env, args []string) ([]string, error) {
	word := args[0]
	m, _ := loadProject(ctx, env) // outside a project, the word is a stack
	if m == nil || m.ProjectName() == word || !hasServices(ctx, env, m.ProjectName(), word) {
		return args, nil
	}
	project := m.ProjectName()
	_, err := getStack(ctx, env, word)
	isStack := !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err)
	switch {
	case !isStack, len(args) > 1 && !hasServices(ctx, env, word, args[1:]...):
		return append([]string{project}, args...), nil
	case !hasServices(ctx, env, project, args...):
		return args, nil
	}
	return nil, command.Misusef(`%s is both a stack and a service of stack %s: specify "--stack %[1]s" for the stack, or "--stack %[2]s %[1]s" for the service`,
		word, project)
}

// hasServices reports whether the user can read a stack, and the stack has all the named services.
func hasServices(ctx context.Context, env *command.Env, name string, named ...string) bool {
	_, err := members(ctx, env, name, named)
	return err == nil
}
