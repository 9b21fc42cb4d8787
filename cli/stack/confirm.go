package stack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/term"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/stack"
)

// canPrompt reports whether a user can see a question and answer it. A script that captures standard error still
// inherits the terminal as its input, and some CI systems give their jobs a terminal.
func canPrompt(env *command.Env) bool {
	f, isFile := env.Err.(*os.File)
	return env.AtTerminal() && env.Getenv("CI") == "" && (!isFile || term.IsTerminal(int(f.Fd())))
}

var errNotConfirmed = errors.New("not confirmed: the stack was not changed; --yes skips the question")

// confirm plans the deploy, and prompts if the plan has warnings that need confirmation. It returns those warnings.
func confirm(
	ctx context.Context, env *command.Env, loaded *compose.Stack, request *controlpb.ApplyRequest, resolve controlpb.ResolveImages,
) ([]string, error) {
	dry := protocopy.Shallow(request)
	dry.Plan, dry.Resolve = true, resolve
	plan, err := apply(ctx, env, loaded, dry)
	if err != nil || len(plan.GetToConfirm()) == 0 {
		return nil, err
	}
	warn(env, plan.GetToConfirm())
	if !env.Confirmed(ctx, "Deploy stack "+request.GetStack()+" anyway?") {
		return nil, errNotConfirmed
	}
	return plan.GetToConfirm(), nil
}

// confirmEnvFiles warns if --env-file gives the project's own stack the variables of a new file, and prompts on a
// terminal. Such a file is often meant for another stack, whose name the user forgot.
func (o *deployOptions) confirmEnvFiles(ctx context.Context, env *command.Env, loaded *compose.Stack) error {
	if o.from.files.Name != "" || len(o.from.files.EnvFiles) == 0 {
		return nil
	}
	name := loaded.Options.Name
	r, _ := getStack(ctx, env, name) // the stack may be new; the deploy reports other errors
	previous := stack.Present(r.GetStack().GetStack()).GetInputs()
	added := slices.DeleteFunc(slices.Clone(loaded.Inputs.GetEnvFiles()), func(path string) bool {
		return slices.Contains(previous.GetEnvFiles(), path)
	})
	// The managers report a deploy that replaces an input.
	if previous == nil || len(added) == 0 || len(stackplan.Omissions(previous, loaded.Inputs)) > 0 {
		return nil
	}
	if err := permit.Check(ctx, env, access.DeployStack, name); err != nil {
		return err
	}
	warn(env, []string{fmt.Sprintf("this deploy gives stack %s env files that the previous one did not use: %s; "+
		"for a separate copy, specify --stack NAME", name, stackplan.List(added))})
	if o.prompts(env) && !env.Confirmed(ctx, "Deploy stack "+name+" anyway?") {
		return errNotConfirmed
	}
	return nil
}

// prompts reports whether the deploy asks for confirmations.
func (o *deployOptions) prompts(env *command.Env) bool { return !o.plan && !o.yes && canPrompt(env) }

// confirmRemoval returns the project's stack if the user agrees to remove it. A script must name the stack, so that an
// empty variable removes nothing.
func confirmRemoval(ctx context.Context, env *command.Env, volumes bool) (string, error) {
	name, err := projectName(ctx, env, "STACK")
	question := "Remove stack " + name
	if volumes {
		question += " and the data in its volumes"
	}
	switch {
	case err != nil:
		return "", err
	case !canPrompt(env):
		return "", command.Misusef(`without a terminal, name the stack to remove: "muster stack rm %s"`, name)
	}
	if err := permit.Check(ctx, env, permit.RemoveStack, name); err != nil {
		return "", err
	}
	if !env.Confirmed(ctx, question+"?") {
		return "", errors.New("not confirmed: the stack was not removed")
	}
	return name, nil
}
