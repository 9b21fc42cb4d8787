package route

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/route/routeopt"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
)

func newListCommand(env *command.Env) *cobra.Command {
	return noun.List[controlpb.RouteServiceClient, *controlpb.RouteView]{
		Connect: command.Client(env, controlpb.NewRouteServiceClient),
		Table:   table,
		Find: func(ctx context.Context, api controlpb.RouteServiceClient, _ []string, _ filter.Values) ([]*controlpb.RouteView, error) {
			return client.ListRoutes(ctx, api)
		},
		Rows:  noun.Each(row),
		Notes: notes,
	}.Command(env, &cobra.Command{Use: "ls [OPTIONS]", Aliases: []string{"list"}, Short: "List routes", Args: command.NoArgs})
}

func table() render.Table {
	return render.Table{
		{Field: "ID", Header: "ID", Hidden: true},
		{Field: "Host", Header: "HOST"},
		{Field: "Path", Header: "PATH"},
		{Field: "Service", Header: "SERVICE"},
		{Field: "Port", Header: "PORT"},
		{Field: "Backends", Header: "BACKENDS"},
		{Field: "TLS", Header: "TLS"},
		{Field: "Certificate", Header: "CERTIFICATE"},
		{Field: "Expires", Header: "EXPIRES"},
		{Field: "Options", Header: "OPTIONS"},
		{Field: "Login", Header: "LOGIN", Hidden: true},
		{Field: "Allow", Header: "ALLOW", Hidden: true},
		{Field: "RedirectTo", Header: "REDIRECT TO", Hidden: true},
		{Field: "Message", Header: "MESSAGE", Hidden: true},
	}
}

func row(v *controlpb.RouteView) render.Row {
	r, c := v.GetRoute().GetRoute(), v.GetCertificate()
	var state, expires string
	if c != nil {
		state = strings.ToLower(strings.TrimPrefix(c.GetState().String(), "STATE_"))
	}
	if c.GetNotAfter() != nil {
		expires = c.GetNotAfter().AsTime().Format(time.RFC3339)
	}
	return render.Row{
		"ID":          r.GetHost() + spec.RoutePath(r), // in the format that --route-rm accepts
		"Host":        r.GetHost(),
		"Path":        strings.TrimPrefix(spec.RouteName(r), r.GetHost()),
		"Service":     routeopt.OwnerName(v.GetRoute()),
		"Port":        strconv.FormatUint(uint64(r.GetPort()), 10),
		"Backends":    strconv.FormatUint(uint64(v.GetBackends()), 10),
		"TLS":         spec.RouteSource(r),
		"Certificate": state,
		"Expires":     expires,
		"Options":     strings.Join(routeopt.Gates(r), ","),
		"Login":       strings.Join(routeopt.Logins(r), ","),
		"Allow":       strings.Join(r.GetAllow(), ","),
		"RedirectTo":  r.GetRedirectTo(),
		"Message":     c.GetMessage(),
	}
}

// notes explains each host whose certificate needs attention.
func notes(routes []*controlpb.RouteView) (lines []string) {
	for _, v := range routes {
		if c := v.GetCertificate(); c.GetMessage() != "" && c.GetState() != controlpb.CertificateStatus_STATE_PENDING {
			lines = append(lines, human.Printable(v.GetRoute().GetRoute().GetHost()+": "+c.GetMessage()))
		}
	}
	return slices.Compact(lines)
}
