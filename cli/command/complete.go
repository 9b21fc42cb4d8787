package command

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/client"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// completeTimeout limits how long a shell waits for completions.
const completeTimeout = time.Second

// Complete returns a function that completes a command's arguments with the names that the list function returns. The
// parameter "most" limits the number of completed arguments; 0 means no limit. No name is offered twice. A shell cannot
// show errors, so nothing is offered if list fails or takes more than a second.
func Complete(env *Env, most int, list func(context.Context, *Env) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		env.Patience = completeTimeout
		ctx, cancel := context.WithTimeout(cmd.Context(), completeTimeout)
		defer cancel()
		names, err := list(ctx, env)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names = slices.DeleteFunc(names, func(name string) bool {
			return name == "" || !strings.HasPrefix(name, toComplete) || slices.Contains(args, name)
		})
		slices.Sort(names)
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteFlag registers a fixed list of words as the completions of a flag.
func CompleteFlag(cmd *cobra.Command, flag string, words ...string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // the command has no such flag
	}
}

// CompleteFlagFrom offers the names from list as the values of a flag.
func CompleteFlagFrom(env *Env, cmd *cobra.Command, flag string, list func(context.Context, *Env) ([]string, error)) {
	complete := Complete(env, 0, list)
	err := cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return complete(cmd, nil, toComplete)
	})
	if err != nil {
		panic(err) // the command has no such flag
	}
}

// Words returns a constant list for Complete.
func Words(words ...string) func(context.Context, *Env) ([]string, error) {
	return func(context.Context, *Env) ([]string, error) { return slices.Clone(words), nil }
}

// NodeNames lists the host names of the nodes.
func NodeNames(ctx context.Context, env *Env) ([]string, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	nodes := controlpb.NewNodeServiceClient(conn)
	all, err := client.ListNodes(ctx, nodes)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, n := range all {
		names = append(names, n.GetNode().GetDescription().GetHostname())
	}
	return names, nil
}

// NodeNamesAndSelf is NodeNames for commands that also take "self".
func NodeNamesAndSelf(ctx context.Context, env *Env) ([]string, error) {
	names, err := NodeNames(ctx, env)
	return append(names, Self), err
}

// ServiceNames lists the names of all services.
func ServiceNames(ctx context.Context, env *Env) ([]string, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	all, err := client.ListServices(ctx, controlpb.NewServiceServiceClient(conn))
	var names []string
	for _, s := range all {
		names = append(names, s.GetService().GetSpec().GetName())
	}
	return names, err
}

// NetworkNames lists the names of the networks that services can attach to.
func NetworkNames(ctx context.Context, env *Env) ([]string, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	all, err := client.ListNetworks(ctx, controlpb.NewNetworkServiceClient(conn))
	if err != nil {
		return nil, err
	}
	var names []string
	for _, n := range all {
		if n.GetNetwork().GetId() != network.Ingress {
			names = append(names, n.GetNetwork().GetSpec().GetName())
		}
	}
	return names, nil
}

// FileNames lists the names of all secrets, or of all configs.
func FileNames(kind clusterpb.FileKind) func(context.Context, *Env) ([]string, error) {
	return func(ctx context.Context, env *Env) ([]string, error) {
		conn, err := env.Control()
		if err != nil {
			return nil, err
		}
		all, err := client.ListFiles(ctx, controlpb.NewFileServiceClient(conn), kind)
		if err != nil {
			return nil, err
		}
		var names []string
		for _, f := range all {
			names = append(names, f.GetFile().GetSpec().GetName())
		}
		return names, nil
	}
}

// VolumeNames lists the names of all volumes.
func VolumeNames(ctx context.Context, env *Env) ([]string, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	all, err := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
	if err != nil {
		return nil, err
	}
	var names []string
	for _, v := range all {
		names = append(names, v.GetVolume().GetSpec().GetName())
	}
	return names, nil
}

// TargetNames lists the services that have tasks, and their slots.
func TargetNames(ctx context.Context, env *Env) (names []string, err error) {
	api, err := Client(env, controlpb.NewTaskServiceClient)()
	if err != nil {
		return nil, err
	}
	tasks, err := client.ListTasks(ctx, api, &controlpb.ListTasksRequest{})
	for _, t := range tasks {
		if lifecycle.Wanted(t) {
			names = append(names, t.GetServiceName(), pod.ShortName(t))
		}
	}
	return names, err
}
