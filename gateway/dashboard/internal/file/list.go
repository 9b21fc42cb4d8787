package file

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/route/routeopt"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

type table struct {
	kind
	ui.List[row]
}

type row struct {
	File             ui.Link
	Status           ui.Status
	Revision         uint64
	Users            ui.Links
	Created, Changed *timestamppb.Timestamp
	labels           []string
}

func (r row) Texts() []string {
	return slices.Concat([]string{r.File.Text, r.Status.Text}, r.Users.Texts(), r.labels)
}

func (k kind) link(name string) ui.Link {
	return ui.Link{Text: name, Path: k.Path() + "/" + url.PathEscape(name)}
}

func (k kind) loadList(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	all, err := client.ListFiles(ctx, controlpb.NewFileServiceClient(r.Conn), k.kind)
	if err != nil {
		return nil, err
	}
	routes := k.routesBySecret(ctx, r)
	var rows []row
	for _, v := range all {
		f := v.GetFile()
		name, present := f.GetSpec().GetName(), file.Present(f)
		rows = append(rows, row{
			File: k.link(name), Status: status(v, routes[name]), Revision: present.GetNumber(), Users: append(services(v), routes[name]...),
			Created: f.GetCreatedAt(), Changed: present.GetCreatedAt(), labels: human.Pairs(f.GetSpec().GetLabels()),
		})
	}
	slices.SortFunc(rows, func(a, b row) int { return ui.CompareNames(a.File.Text, b.File.Text) })
	return table{k, ui.Search(r, rows)}, nil
}

// routesBySecret returns, for each secret, the HTTP routes whose certificate or passwords are stored in that secret.
func (k kind) routesBySecret(ctx context.Context, r *ui.Request) map[string]ui.Links {
	if !k.IsSecret() {
		return nil
	}
	all, _ := client.ListRoutes(ctx, controlpb.NewRouteServiceClient(r.Conn)) // the page is useful without them
	routes := make(map[string]ui.Links)
	for _, v := range all {
		route := v.GetRoute().GetRoute()
		for _, name := range routeopt.Secrets(route) {
			link := ui.Link{Text: "route " + spec.RouteName(route), Path: "/routes?q=" + url.QueryEscape(route.GetHost())}
			routes[name] = append(routes[name], link)
		}
	}
	return routes
}

// services returns a link to each service that uses a secret or config. If a service still uses an outdated revision of
// the content, the link text includes the oldest such revision.
func services(v *controlpb.FileView) (links ui.Links) {
	users := slices.CompactFunc(slices.Clone(v.GetUsers()), func(a, b *controlpb.FileUser) bool { return a.GetName() == b.GetName() })
	for _, u := range users {
		link := ui.ServiceLink(u.GetName())
		if isOutdated(v, u) {
			link.Text += fmt.Sprintf(" (revision %d)", u.GetRevision())
		}
		links = append(links, link)
	}
	return links
}

func isOutdated(v *controlpb.FileView, u *controlpb.FileUser) bool {
	return u.GetRevision() != file.Present(v.GetFile()).GetNumber()
}

func status(v *controlpb.FileView, routes ui.Links) ui.Status {
	switch {
	case slices.ContainsFunc(v.GetUsers(), func(u *controlpb.FileUser) bool { return isOutdated(v, u) }):
		return ui.Status{Text: "old revision in use", Tone: ui.Muted}
	case len(v.GetUsers())+len(routes) > 0:
		return ui.Status{Text: "in use", Tone: ui.Good}
	}
	return ui.Status{Text: "no services", Tone: ui.Idle}
}
