package network

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/local"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
)

func newListCommand(env *command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ls [OPTIONS]",
		Aliases: []string{"list"},
		Short:   "List networks",
		Args:    command.NoArgs,
	}
	var noTrunc bool
	flags.On(cmd.Flags(), &noTrunc, "no-trunc", "", "do not truncate output")
	return noun.List[catalog.Networks, catalog.Network]{
		Connect: local.Client(env, catalog.NewNetworks),
		Table:   table,
		Filters: catalog.NetworkFilters(),
		Find: func(ctx context.Context, networks catalog.Networks, _ []string, _ filter.Values) ([]catalog.Network, error) {
			return list(ctx, networks)
		},
		Compare: func(a, b catalog.Network) int { return cmp.Compare(a.Name(), b.Name()) },
		Rows:    noun.Each(func(v catalog.Network) render.Row { return row(v, noTrunc) }),
	}.Command(env, cmd)
}

func list(ctx context.Context, networks catalog.Networks) ([]catalog.Network, error) {
	all, err := networks.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	return all, nil
}

func table() render.Table {
	return render.Table{
		{Field: "ID", Header: "NETWORK ID"},
		{Field: "Name", Header: "NAME"},
		{Field: "Driver", Header: "DRIVER"},
		{Field: "Scope", Header: "SCOPE"},
		{Field: "IPv4", Header: "IPV4", Hidden: true},
		{Field: "IPv6", Header: "IPV6", Hidden: true},
		{Field: "Internal", Header: "INTERNAL", Hidden: true},
		{Field: "Labels", Header: "LABELS", Hidden: true},
		{Field: "CreatedAt", Header: "CREATED AT", Hidden: true},
		{Field: "Subnets", Header: "SUBNETS", Hidden: true},
		{Field: "Services", Header: "SERVICES", Hidden: true},
		{Field: "Tasks", Header: "TASKS", Hidden: true},
	}
}

func row(v catalog.Network, noTrunc bool) render.Row {
	n := docker.NetworkOf(v.GetNetwork())
	return render.Row{
		"ID":        human.ID(n.ID, noTrunc),
		"Name":      n.Name,
		"Driver":    n.Driver,
		"Scope":     n.Scope,
		"IPv4":      n.EnableIPv4,
		"IPv6":      n.EnableIPv6,
		"Internal":  n.Internal,
		"Labels":    strings.Join(human.Pairs(n.Labels), ","),
		"CreatedAt": n.Created.Format(time.RFC3339),
		"Subnets":   strings.Join(v.GetNetwork().GetSubnets(), ", "),
		"Services":  strconv.FormatUint(uint64(v.GetServices()), 10),
		"Tasks":     strconv.FormatUint(uint64(v.GetTasks()), 10),
	}
}
