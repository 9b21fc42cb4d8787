package dataimport

import (
	"cmp"
	"context"
	"slices"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/volume"
)

// chooseNode returns the ID of the node for a new volume. The volume binds its services to that node, so it is the node
// with their other volumes, or else the node with the most memory that suits them all.
func chooseNode(ctx context.Context, env *command.Env, objects *clusterpb.ObjectSet, name string) (string, error) {
	conn, err := env.Control()
	if err != nil {
		return "", err
	}
	services, names := connected(objects, name)
	volumes, err := client.ListVolumes(ctx, controlpb.NewVolumeServiceClient(conn))
	if err != nil {
		return "", err
	}
	for _, v := range volumes {
		holders := v.GetHolders()
		if len(holders) == 1 && slices.Contains(names, v.GetVolume().GetId()) && !volume.IsExternal(v.GetVolume().GetSpec()) {
			return holders[0].GetNodeId(), nil
		}
	}
	nodes, err := client.ListNodes(ctx, controlpb.NewNodeServiceClient(conn))
	if err != nil {
		return "", err
	}
	nodes = slices.DeleteFunc(nodes, func(n *controlpb.NodeView) bool { return !suits(n.GetNode(), services) })
	if len(nodes) == 0 {
		return "", errtext.Preconditionf("no available node meets the constraints of all services that share the data: change their placement")
	}
	return slices.MaxFunc(nodes, func(a, b *controlpb.NodeView) int {
		return cmp.Compare(a.GetNode().GetDescription().GetResources().GetMemoryBytes(), b.GetNode().GetDescription().GetResources().GetMemoryBytes())
	}).GetNode().GetId(), nil
}

// connected returns the services that mount a volume, their other volumes, the services that mount those, and so on.
func connected(objects *clusterpb.ObjectSet, name string) (services []*clusterpb.ServiceSpec, volumes []string) {
	volumes = []string{name}
	for i := 0; i < len(volumes); i++ {
		for _, declared := range objects.GetServices() {
			var mounted []string
			for _, m := range pod.Mounts(declared.GetSpec().GetTask()) {
				if v := m.GetVolume().GetVolume(); v.GetName() != "" && !volume.IsExternal(v) {
					mounted = append(mounted, v.GetName())
				}
			}
			if slices.Contains(mounted, volumes[i]) && !slices.Contains(services, declared.GetSpec()) {
				services, volumes = append(services, declared.GetSpec()), append(volumes, mounted...)
			}
		}
	}
	return services, volumes
}

func suits(n *clusterpb.Node, services []*clusterpb.ServiceSpec) bool {
	return lifecycle.TakesTasks(n) && !slices.ContainsFunc(services, func(s *clusterpb.ServiceSpec) bool {
		placement := s.GetTask().GetPlacement()
		constraints, _ := constraint.ParseAll(placement.GetConstraints()) // validated with the spec
		repelling := constraint.Repelling(constraint.Taints(n), constraint.Tolerations(placement))
		return !constraint.MatchAll(constraints, n) || !constraint.Selected(placement, n) || len(repelling) > 0
	})
}
