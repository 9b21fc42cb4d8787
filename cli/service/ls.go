package service

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/convert/text"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

func newListCommand(env *command.Env) *cobra.Command {
	return List(env).Command(env, &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List services",
		Args:    command.NoArgs,
	})
}

// List returns the columns and filters of "service ls", with a Find that returns all services.
func List(env *command.Env) noun.List[controlpb.ServiceServiceClient, *controlpb.ServiceView] {
	return noun.List[controlpb.ServiceServiceClient, *controlpb.ServiceView]{
		Connect: command.Client(env, controlpb.NewServiceServiceClient),
		Table:   listTable,
		Filters: filter.Services(),
		Find:    list,
		Compare: func(a, b *controlpb.ServiceView) int { return cmp.Compare(name(a), name(b)) },
		Rows:    noun.Each(func(v *controlpb.ServiceView) render.Row { return listRow(env, v) }),
	}
}

func list(ctx context.Context, services controlpb.ServiceServiceClient, _ []string, _ filter.Values) ([]*controlpb.ServiceView, error) {
	all, err := client.ListServices(ctx, services)
	if err != nil {
		return nil, fmt.Errorf("list services: %w", err)
	}
	return all, nil
}

func name(v *controlpb.ServiceView) string { return v.GetService().GetSpec().GetName() }

func listTable() render.Table {
	return render.Table{
		{Field: "ID", Header: "ID"},
		{Field: "Name", Header: "NAME"},
		{Field: "Mode", Header: "MODE"},
		{Field: "Replicas", Header: "REPLICAS"},
		{Field: "Image", Header: "IMAGE"},
		{Field: "Ports", Header: "PORTS"},
		{Field: "UpdateState", Header: "UPDATE", Hidden: true},
		{Field: "CreatedAt", Header: "CREATED", Hidden: true},
	}
}

func listRow(env *command.Env, v *controlpb.ServiceView) render.Row {
	svc := v.GetService()
	return render.Row{
		"ID":          human.ID(svc.GetId(), false),
		"Name":        svc.GetSpec().GetName(),
		"Mode":        strings.ReplaceAll(spec.Mode(svc.GetSpec()), "-", " "), // as Docker shows it
		"Replicas":    replicasCell(v),
		"Image":       human.Image(pod.Image(svc.GetSpec().GetTask(), svc.GetImages()), false),
		"Ports":       text.Ports(svc.GetPorts()),
		"UpdateState": string(docker.UpdateState(svc.GetUpdate().GetState())),
		"CreatedAt": render.Cell{
			Value: svc.GetCreatedAt().AsTime().Format(time.RFC3339),
			Shown: human.Ago(svc.GetCreatedAt(), env.Now()),
		},
	}
}

// replicasCell marks an unfinished rollout in the table, because some of the replicas do not run the listed image.
func replicasCell(v *controlpb.ServiceView) render.Cell {
	replicas := text.Replicas(v)
	if phase := rollout.Name(v.GetService().GetUpdate().GetState()); phase != "" {
		if v.GetService().GetPrerequisites() != nil {
			phase = "update waiting"
		}
		return render.Cell{Value: replicas, Shown: replicas + " (" + phase + ")"}
	}
	return render.Cell{Value: replicas, Shown: replicas}
}
