package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/samplecmd"
	"github.com/muster/muster/cli/why"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// New returns the stack command.
func New(env *command.Env) *cobra.Command {
	diagnose := why.NewStackCommand(env, func(ctx context.Context, name string) (requests []*whypb.WhyRequest, _ error) {
		services, err := members(ctx, env, name, nil)
		if errdefs.IsNotFound(err) {
			return nil, fmt.Errorf(`%w; for a Compose project, run "muster compose ps" and "muster findings"`, err)
		}
		for _, svc := range services {
			requests = append(requests, &whypb.WhyRequest{Kind: whypb.Kind_KIND_SERVICE, Name: svc.GetSpec().GetName()})
		}
		return requests, err
	})
	diagnose.Use, diagnose.Args = "why [OPTIONS] [STACK]", command.MaxArgs(1)
	return command.Group("stack", "Manage stacks deployed from compose files",
		newConfigCommand(env),
		newDeployCommand(env),
		newDiffCommand(env),
		newExecCommand(env),
		inProject(env, newExportCommand(env)),
		inProject(env, newHistoryCommand(env)),
		inProject(env, newLogsCommand(env)),
		newListCommand(env),
		inProject(env, newTasksCommand(env)),
		inProject(env, newRestartCommand(env)),
		newRemoveCommand(env),
		inProject(env, newRollbackCommand(env)),
		newRunCommand(env),
		inProject(env, newServicesCommand(env)),
		inProject(env, samplecmd.NewStackCommand(env)),
		inProject(env, diagnose),
	)
}

func connect(env *command.Env) (controlpb.StackServiceClient, error) {
	return command.Client(env, controlpb.NewStackServiceClient)()
}

func getStack(ctx context.Context, env *command.Env, name string) (*controlpb.GetStackResponse, error) {
	stacks, err := connect(env)
	if err != nil {
		return nil, err
	}
	return stacks.GetStack(ctx, &controlpb.GetStackRequest{Stack: name})
}

// members returns the named services of a stack, or all of them if none is named. A name may
// include the stack's prefix.
func members(ctx context.Context, env *command.Env, name string, named []string) (chosen []*clusterpb.Service, err error) {
	r, err := getStack(ctx, env, name)
	if err != nil {
		return nil, err
	}
	var (
		all   []*clusterpb.Service
		short []string
	)
	for _, v := range r.GetServices() {
		all, short = append(all, v.GetService()), append(short, shortName(name, v.GetService()))
	}
	switch {
	case len(all) == 0:
		return nil, fmt.Errorf("stack %s has no services: %w", name, errdefs.ErrFailedPrecondition)
	case len(named) == 0:
		return all, nil
	}
	for _, want := range named {
		i := slices.Index(short, want)
		if i < 0 {
			i = slices.Index(short, strings.TrimPrefix(want, name+"_"))
		}
		if i < 0 {
			return nil, command.Misusef("stack %s has no service %q: it has %s", name, want, strings.Join(short, ", "))
		}
		if !slices.Contains(chosen, all[i]) {
			chosen = append(chosen, all[i])
		}
	}
	return chosen, nil
}

// shortName returns a service's name in the stack's compose file.
func shortName(name string, svc *clusterpb.Service) string {
	return strings.TrimPrefix(svc.GetSpec().GetName(), name+"_")
}

func warn(env *command.Env, warnings []string) {
	for _, w := range warnings {
		env.Warn(command.Printable(w))
	}
}
