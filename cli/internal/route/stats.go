package route

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/samplecmd"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/duration"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/text"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	samplespb "github.com/muster/muster/proto/samples/v1"
	"github.com/muster/muster/proto/spec"
)

func newStatsCommand(env *command.Env) *cobra.Command {
	request := new(routestatspb.GetRouteStatsRequest)
	cmd := noun.List[routestatspb.RouteStatsServiceClient, *routestatspb.RouteStats]{
		Connect: command.Client(env, routestatspb.NewRouteStatsServiceClient),
		Table:   statsTable,
		Find: func(ctx context.Context, api routestatspb.RouteStatsServiceClient, hosts []string, _ filter.Values) ([]*routestatspb.RouteStats, error) {
			resp, err := api.GetRouteStats(ctx, request)
			if err != nil {
				return nil, err
			}
			for _, warning := range resp.GetWarnings() {
				env.Warn(command.Printable(warning))
			}
			return onHosts(resp.GetRoutes(), hosts)
		},
		Rows: noun.Each(statsRow),
	}.Command(env, &cobra.Command{
		Use:   "stats [OPTIONS] [HOST...]",
		Short: "Show the requests, errors and latency of routes",
		Long: `Show the requests, errors and latency of routes: their sum for a recent window, or with
--since or --until their history in any period of the last week.`,
		Example: "  muster route stats --window 1m shop.example.org\n  muster route stats --since 03:00 shop.example.org",
		Args:    cobra.ArbitraryArgs,
	})
	window := flags.Kind[*durationpb.Duration]{Name: "duration", Parse: func(s string) (*durationpb.Duration, error) {
		d, err := duration.Parse(s)
		if err != nil || d < routestats.MinWindow || d > routestats.MaxWindow {
			return nil, command.Misusef("must be a duration from 10s to 1h")
		}
		return durationpb.New(d), nil
	}}
	flags.Default(flags.Var(cmd.Flags(), "window", "", "time span to cover, from 10s to 1h", window, flags.Into(&request.Window)), "5m")
	addHistory(env, cmd)
	return cmd
}

// addHistory adds the flags that show a period instead of a window.
func addHistory(env *command.Env, cmd *cobra.Command) {
	o, showWindow := new(samplecmd.Options), cmd.RunE
	o.AddFlags(env, cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, hosts []string) error {
		switch {
		case !o.IsSet():
			return showWindow(cmd, hosts)
		case cmd.Flags().Changed("window"):
			return command.Misusef("--window cannot be combined with --since, --until or --step")
		}
		o.Format = cmd.Flag("format").Value.String()
		return o.Show(cmd.Context(), env, &samplespb.Selector{Kinds: []samplespb.Kind{samples.Route}, Hosts: hosts}, nil)
	}
}

// onHosts returns the routes of the given hosts, or all routes if there are no hosts.
func onHosts(routes []*routestatspb.RouteStats, hosts []string) ([]*routestatspb.RouteStats, error) {
	isOn := func(s *routestatspb.RouteStats, host string) bool {
		return strings.EqualFold(s.GetRoute().GetRoute().GetHost(), strings.TrimSuffix(host, "."))
	}
	for _, host := range hosts {
		if !slices.ContainsFunc(routes, func(s *routestatspb.RouteStats) bool { return isOn(s, host) }) {
			return nil, fmt.Errorf(`no route has the host %s; see "muster route ls": %w`, text.Quote(host), errdefs.ErrNotFound)
		}
	}
	return slices.DeleteFunc(routes, func(s *routestatspb.RouteStats) bool {
		return len(hosts) > 0 && !slices.ContainsFunc(hosts, func(host string) bool { return isOn(s, host) })
	}), nil
}

func statsTable() render.Table {
	return render.Table{
		{Field: "Host", Header: "HOST"},
		{Field: "Path", Header: "PATH"},
		{Field: "Service", Header: "SERVICE"},
		{Field: "Requests", Header: "REQUESTS"},
		{Field: "Rate", Header: "RATE"},
		{Field: "ClientErrors", Header: "4XX"},
		{Field: "Errors", Header: "ERRORS"},
		{Field: "ErrorPerc", Header: "ERROR %"},
		{Field: "P50", Header: "P50"},
		{Field: "P95", Header: "P95"},
		{Field: "P99", Header: "P99"},
		{Field: "Failing", Header: "FAILING", Hidden: true},
	}
}

func statsRow(s *routestatspb.RouteStats) render.Row {
	r, sum := s.GetRoute().GetRoute(), routestats.Summarize(s.GetCounts())
	return render.Row{
		"Host": r.GetHost(), "Path": strings.TrimPrefix(spec.RouteName(r), r.GetHost()), "Service": routeopt.OwnerName(s.GetRoute()),
		"Requests": sum.Requests, "Rate": sum.Rate, "ClientErrors": sum.ClientErrors, "Errors": sum.Errors, "ErrorPerc": sum.ErrorPercent,
		"P50": sum.P50, "P95": sum.P95, "P99": sum.P99, "Failing": s.GetFailing(),
	}
}
