package samplecmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/api/samples"
	controlpb "github.com/muster/muster/proto/control/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

// about is the part of the help text that all commands share.
const about = `

Each node keeps one sample per minute for a week. The default period is the last 12 hours.
A new line starts where a value changes markedly. Missing samples are shown as gaps.`

func newCommand(env *command.Env, cmd *cobra.Command, run func(ctx context.Context, o *Options, args []string) error) *cobra.Command {
	o := new(Options)
	cmd.Long = cmd.Short + "." + about
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), o, args) }
	o.AddFlags(env, cmd.Flags())
	cmd.Flags().StringVar(&o.Format, "format", "", `output format: table, "table TEMPLATE", json, raw or a Go template`)
	return cmd
}

// NewServiceCommand returns the command "service stats".
func NewServiceCommand(env *command.Env) *cobra.Command {
	return newCommand(env, &cobra.Command{
		Use:     "stats [OPTIONS] [SERVICE...]",
		Short:   "Show the CPU, memory and requests of services over time",
		Example: "  muster service stats --since 03:00 shop_web",
		Args:    cobra.ArbitraryArgs,
	}, func(ctx context.Context, o *Options, names []string) error { return o.ShowServices(ctx, env, names) })
}

// ShowServices prints services and their routes. A name may be that of a removed service, or the start of an ID.
func (o *Options) ShowServices(ctx context.Context, env *command.Env, names []string) error {
	sel := &samplespb.Selector{Kinds: []samplespb.Kind{samples.Service, samples.Route}, Services: names}
	h, err := o.Load(ctx, env, sel, nil)
	if err != nil {
		return err
	}
	if checkNames(h, sel) == nil {
		return o.print(env, h)
	}
	api, err := command.Client(env, controlpb.NewServiceServiceClient)()
	if err != nil {
		return err
	}
	for i, name := range names {
		if r, err := api.GetService(ctx, &controlpb.GetServiceRequest{Service: name}); err == nil {
			sel.Services[i] = r.GetService().GetSpec().GetName()
		}
	}
	return o.Show(ctx, env, sel, nil)
}

// NewStackCommand returns the command "stack stats".
func NewStackCommand(env *command.Env) *cobra.Command {
	return newCommand(env, &cobra.Command{
		Use:     "stats [OPTIONS] [STACK]",
		Short:   "Show the services, routes and volumes of a stack over time",
		Example: "  muster stack stats --since 03:00 shop",
		Args:    cobra.MaximumNArgs(1),
	}, func(ctx context.Context, o *Options, names []string) error {
		return o.Show(ctx, env, &samplespb.Selector{Stacks: names}, nil)
	})
}

// NewVolumeCommand returns the command "volume stats".
func NewVolumeCommand(env *command.Env) *cobra.Command {
	return newCommand(env, &cobra.Command{
		Use:     "stats [OPTIONS] [VOLUME...]",
		Short:   "Show the size of volumes over time",
		Example: "  muster volume stats --since 7d shop_data",
		Args:    cobra.ArbitraryArgs,
	}, func(ctx context.Context, o *Options, names []string) error {
		return o.Show(ctx, env, &samplespb.Selector{Kinds: []samplespb.Kind{samples.Volume}, Volumes: names}, nil)
	})
}

// NewNodeCommand returns the command "node stats".
func NewNodeCommand(env *command.Env) *cobra.Command {
	return newCommand(env, &cobra.Command{
		Use:     "stats [OPTIONS] [NODE...]",
		Short:   "Show the services, disks and volumes of nodes over time",
		Example: "  muster node stats --since 03:00 node2",
		Args:    cobra.ArbitraryArgs,
	}, func(ctx context.Context, o *Options, names []string) (err error) {
		ids := make([]string, len(names))
		for i, name := range names {
			if ids[i], err = command.NodeID(ctx, env, name); err != nil {
				return err
			}
		}
		return o.ShowNodes(ctx, env, ids)
	})
}

// ShowNodes prints the disks and volumes of nodes, and the total of each service on them.
func (o *Options) ShowNodes(ctx context.Context, env *command.Env, ids []string) error {
	return o.Show(ctx, env, &samplespb.Selector{Kinds: []samplespb.Kind{samples.Service, samples.Volume, samples.Disk}}, ids)
}
