package stack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/volume/separate"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

var resourcesPage = ui.Content{Template: Templates.Named("stack-resources"), Load: loadResources, Refresh: ui.RefreshSlow}

// resource is a volume, route, network, secret or config that a stack owns or uses.
type resource struct {
	Kind, Name, Detail string
	// Owned is false for an external object.
	Owned bool
	Users []string

	// created distinguishes a volume from a later one with the same name.
	created int64
}

// Path returns the path of the object's page.
func (o resource) Path() string {
	return "/" + o.Kind + "s/" + url.PathEscape(o.Name)
}

// UsedBy lists the stack's services that use the object.
func (o resource) UsedBy() string { return stackplan.List(o.Users) }

// Texts returns the texts that a search matches.
func (o resource) Texts() []string { return append([]string{o.Kind, o.Name, o.Detail}, o.Users...) }

type resources struct {
	ui.List[resource]
	// Err is the reason why the list is incomplete.
	Err error
}

// inventory collects resources by kind and name.
type inventory map[[2]string]resource

func (all inventory) add(o resource) {
	key := [2]string{o.Kind, o.Name}
	old := all[key]
	o.Owned, o.Detail, o.Users = o.Owned || old.Owned, cmp.Or(o.Detail, old.Detail), slices.Compact(append(old.Users, o.Users...))
	all[key] = o
}

// listResources returns all resources of a stack in Rows, volumes first.
func listResources(ctx context.Context, r *ui.Request, s *ui.Subject) resources {
	all, members := make(inventory), make(map[string]bool)
	for _, v := range s.Stack.GetServices() {
		members[v.GetService().GetSpec().GetName()] = true
		all.addUsed(v)
	}
	found, objectsErr := stacks(r).GetStack(ctx, &controlpb.GetStackRequest{Stack: r.Name, Objects: true})
	for _, n := range found.GetObjects().GetNetworks() {
		all.add(resource{Kind: "network", Name: n.GetName(), Owned: true})
	}
	for _, f := range found.GetObjects().GetFiles() {
		all.add(resource{Kind: file.Word(f.GetSpec().GetKind()), Name: f.GetSpec().GetName(), Owned: true})
	}
	volumes, volumesErr := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(r.Conn))
	for _, v := range volumes {
		o := resource{
			Kind: "volume", Name: v.GetVolume().GetSpec().GetName(), Detail: dataLocation(v), Owned: stack.Of(v.GetVolume().GetSpec()) == r.Name,
			Users:   slices.DeleteFunc(v.GetServices(), func(name string) bool { return !members[name] }),
			created: v.GetVolume().GetCreatedAt().AsTime().UnixNano(),
		}
		if (o.Owned || len(o.Users) > 0) && !v.GetVolume().GetRemoved() {
			all.add(o)
		}
	}
	kinds := []string{"volume", "route", "network", "secret", "config"}
	rows := slices.SortedFunc(maps.Values(all), func(a, b resource) int {
		return cmp.Or(slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind), ui.CompareNames(a.Name, b.Name))
	})
	return resources{List: ui.List[resource]{Rows: rows, Total: len(rows)}, Err: cmp.Or(objectsErr, volumesErr)}
}

// addUsed adds the resources that a service's spec names.
func (all inventory) addUsed(v *controlpb.ServiceView) {
	s := v.GetService().GetSpec()
	user := []string{s.GetName()}
	for _, route := range s.GetRoutes() {
		detail := fmt.Sprintf("port %d, TLS %s", route.GetPort(), spec.RouteSource(route))
		all.add(resource{Kind: "route", Name: spec.RouteName(route), Detail: detail, Owned: true, Users: user})
	}
	for _, a := range s.GetTask().GetNetworks() {
		all.add(resource{Kind: "network", Name: a.GetNetwork(), Users: user})
	}
	for _, c := range s.GetTask().GetContainers() {
		for _, f := range c.GetFiles() {
			all.add(resource{Kind: file.Word(f.GetKind()), Name: f.GetName(), Users: user})
		}
	}
}

func dataLocation(v *controlpb.VolumeView) string {
	var nodes []string
	for _, h := range v.GetHolders() {
		if h.GetDown() {
			nodes = append(nodes, h.GetHostname()+" (down)")
		} else {
			nodes = append(nodes, h.GetHostname())
		}
	}
	if len(nodes) == 0 {
		return "no data yet"
	}
	return "data on " + stackplan.List(nodes) + separate.Note(v)
}

func loadResources(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	data := listResources(ctx, r, s)
	data.List = ui.Search(r, data.Rows)
	return data, nil
}
