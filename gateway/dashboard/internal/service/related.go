package service

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/separate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// maxNamed is the number of related objects of one kind that a heading or a prompt names.
const maxNamed = 5

// mountedVolumes describes the named volumes of a service.
type mountedVolumes struct {
	names []string
	// nodes maps each of the first maxNamed volume names to a text that lists the volume's nodes. It covers only the
	// volumes that the user may read.
	nodes map[string]string
}

func volumesOf(ctx context.Context, r *ui.Request, s *ui.Subject) mountedVolumes {
	m := mountedVolumes{nodes: make(map[string]string)}
	for t := range spec.NextTasks(s.Service, slices.Values(s.Tasks), slices.Values([]*clusterpb.Node{})) {
		m.names = append(m.names, spec.VolumesOf(t, nil)...)
	}
	slices.Sort(m.names)
	m.names = slices.Compact(m.names)
	for _, name := range ui.First(maxNamed, m.names) {
		// On an error, the volume is shown without nodes.
		found, _ := controlpb.NewVolumeServiceClient(r.Conn).GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
		var nodes []string
		for _, holder := range found.GetVolume().GetHolders() {
			nodes = append(nodes, holder.GetHostname())
		}
		if len(nodes) > 0 {
			m.nodes[name] = " (on " + text.List(nodes, maxNamed) + ")" + separate.Note(found.GetVolume())
		}
	}
	return m
}

func (m mountedVolumes) describe(name string) string { return name + m.nodes[name] }

func facts(row Row, volumes mountedVolumes) []ui.Fact {
	svc := row.View.GetService()
	all := []ui.Fact{
		{Name: "Stack", Value: row.Stack},
		ui.Plain("Image", row.Image()), ui.Plain("Replicas", row.Replicas), ui.Plain("Mode", row.Mode),
		ui.Plain("Schedule", svc.GetSpec().GetJob().GetSchedule()), ui.Plain("Ports", row.Ports),
		ui.Plain("Revision", fmt.Sprint(rollout.Present(svc).GetNumber())), ui.Plain("Updated", ui.Ago(row.Updated)),
		ui.Plain("Managed by Kubernetes", kubectl(svc, "edit")),
	}
	links := make(map[string][]ui.Link)
	for _, a := range svc.GetSpec().GetTask().GetNetworks() {
		links["Network"] = append(links["Network"], ui.LinkTo("networks", a.GetNetwork()))
	}
	for _, route := range svc.GetSpec().GetRoutes() {
		links["Route"] = append(links["Route"], ui.LinkTo("routes", spec.RouteName(route)))
	}
	for _, name := range volumes.names {
		links["Volume"] = append(links["Volume"], ui.Link{Text: volumes.describe(name), Path: ui.LinkTo("volumes", name).Path})
	}
	for _, f := range svc.GetFiles() {
		if f.GetKind() == file.Secret {
			links["Secret"] = append(links["Secret"], ui.LinkTo("secrets", f.GetName()))
		} else {
			links["Config"] = append(links["Config"], ui.LinkTo("configs", f.GetName()))
		}
	}
	for _, kind := range []string{"Network", "Route", "Volume", "Secret", "Config"} {
		for _, link := range ui.First(maxNamed, links[kind]) {
			all = append(all, ui.Fact{Name: kind, Value: link})
		}
		if more := len(links[kind]) - maxNamed; more > 0 {
			all = append(all, ui.Plain(kind+"s", fmt.Sprint(more, " more")))
		}
	}
	return all
}

// AnonymousVolumes returns the mount points of the volumes that are deleted with a service's tasks.
func AnonymousVolumes(svc *clusterpb.Service) []string {
	paths := spec.AnonymousVolumes(svc)
	for _, c := range svc.GetSpec().GetTask().GetContainers() {
		for _, m := range c.GetMounts() {
			if m.GetVolume() != nil && m.GetVolume().GetVolume().GetName() == "" {
				paths = append(paths, m.GetTarget())
			}
		}
	}
	return paths
}

// removalPrompt names the data and the traffic that the removal of a service affects.
func removalPrompt(row Row, volumes mountedVolumes) string {
	svc := row.View.GetService()
	lines := []string{"Remove " + svc.GetSpec().GetName() + " and stop all of its tasks?", "Its history and its logs are deleted."}
	add := func(heading string, names []string) {
		if len(names) > 0 {
			lines = append(lines, heading+": "+human.Printable(text.List(names, maxNamed))+".")
		}
	}
	var kept, routes []string
	for _, name := range volumes.names {
		kept = append(kept, volumes.describe(name))
	}
	for _, route := range svc.GetSpec().GetRoutes() {
		routes = append(routes, spec.RouteName(route))
	}
	add("Anonymous volumes that are deleted within a day", AnonymousVolumes(svc))
	add("Volumes that are kept", kept)
	add("Routes that stop serving", routes)
	if row.Ports != "" {
		add("Ports that are closed", []string{row.Ports})
	}
	return strings.Join(lines, "\n")
}
