package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
)

// maxNamedVolumes is the maximum number of volumes named in each list of the drain confirmation.
const maxNamedVolumes = 20

// maxServiceFilter is the maximum number of IDs in a filter. With more IDs, the request lists all services.
const maxServiceFilter = 200

// drainPrompt returns the confirmation of a drain. It names the local volumes of the node's tasks.
func drainPrompt(ctx context.Context, r *ui.Request, n *clusterpb.Node, tasks []*clusterpb.Task) string {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *clusterpb.Task) bool { return !lifecycle.Wanted(t) })
	name := lifecycle.NodeName(n)
	prompt := fmt.Sprintf("Drain %s?\nIts tasks (%d) stop, and are replaced on other nodes where possible.", name, len(tasks))
	var serviceIDs []string
	for _, t := range tasks {
		if len(spec.VolumesOf(t, n)) > 0 {
			serviceIDs = append(serviceIDs, t.GetServiceId())
		}
	}
	if len(serviceIDs) == 0 {
		return prompt
	}
	// If these lists cannot be loaded, every volume is assumed to tie its task to the node, which is the safe
	// assumption. The volumes of a global service's tasks still count as separate copies.
	services, volumes := make(map[string]*clusterpb.Service), make(map[string]*clusterpb.Volume)
	request := &controlpb.ListServicesRequest{}
	if len(serviceIDs) <= maxServiceFilter {
		request.IdPrefixes = serviceIDs
	}
	serviceViews, _ := page.Collect(client.EachService(ctx, r.Services(), request))
	for _, v := range serviceViews {
		services[v.GetService().GetId()] = v.GetService()
	}
	volumeViews, _ := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(r.Conn))
	for _, v := range volumeViews {
		volumes[v.GetVolume().GetId()] = v.GetVolume()
	}
	tied, copies := localVolumes(n, tasks, services, volumes)
	return prompt +
		volumeList("These volumes are stored on "+name+". Their tasks stay down until the node is active again or the volume is moved:", tied) +
		volumeList("These volumes have a separate copy on each node. Tasks on other nodes do not get the data on "+name+":", copies)
}

// localVolumes describes the node-local volumes that the tasks mount, in two groups: volumes that tie a task to the
// node, and volumes that have a separate copy on each node.
func localVolumes(n *clusterpb.Node, tasks []*clusterpb.Task, services map[string]*clusterpb.Service, volumes map[string]*clusterpb.Volume) (tied, copies []string) {
	for _, t := range tasks {
		for _, name := range spec.VolumesOf(t, n) {
			switch v, described := volumes[name], volume.Describe(name, []string{t.GetServiceName()}); {
			case volume.IsExternal(v.GetSpec()):
			case spec.FollowsVolume(services[t.GetServiceId()], t, name, v):
				tied = append(tied, described)
			default:
				copies = append(copies, described)
			}
		}
	}
	return tied, copies
}

func volumeList(heading string, volumes []string) string {
	if len(volumes) == 0 {
		return ""
	}
	slices.Sort(volumes)
	volumes = slices.Compact(volumes)
	if more := len(volumes) - maxNamedVolumes; more > 0 {
		volumes = append(volumes[:maxNamedVolumes], fmt.Sprintf("and %d more", more))
	}
	return "\n\n" + heading + "\n• " + strings.Join(volumes, "\n• ")
}
