package plan

import (
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/route/locality"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// taskEndpoint is an endpoint of a port, a route or a VIP.
type taskEndpoint interface {
	proto.Message
	GetTaskId() string
}

// endpointZone returns the zone of a task's node, or "" if the traffic distribution does not need it.
func endpointZone(v View, d clusterpb.TrafficDistribution, t *clusterpb.Task) string {
	if d == locality.Even {
		return ""
	}
	n, _ := v.Node(t.GetNodeId())
	return locality.Zone(n)
}

// meshDistribution returns the traffic distribution of a VIP or a published port. The preference is suspended while
// canaries or a paused update split the traffic, because a version's share would depend on where its tasks run.
func meshDistribution[E taskEndpoint](v View, d clusterpb.TrafficDistribution, endpoints []E) clusterpb.TrafficDistribution {
	return evenIfMixed(v, d, endpoints, rollout.IsHeld)
}

// routeDistribution returns the traffic distribution of a route. The preference is suspended during every rollout,
// because the traffic check needs responses from both versions, even if all requests enter through one node.
func routeDistribution[E taskEndpoint](v View, d clusterpb.TrafficDistribution, endpoints []E) clusterpb.TrafficDistribution {
	inRollout := func(svc *clusterpb.Service) bool { return !rollout.IsOver(svc.GetUpdate().GetState()) }
	return evenIfMixed(v, d, endpoints, inRollout)
}

// evenIfMixed returns d, unless the endpoints include several versions of one matching service.
func evenIfMixed[E taskEndpoint](v View, d clusterpb.TrafficDistribution, endpoints []E, matches func(*clusterpb.Service) bool) clusterpb.TrafficDistribution {
	if d == locality.Even {
		return d
	}
	versions := make(map[string]uint64) // by service ID
	for _, e := range endpoints {
		t, _ := v.Task(e.GetTaskId())
		svc, _ := v.Service(t.GetServiceId())
		if version, seen := versions[t.GetServiceId()]; seen && version != t.GetSpecVersion() && matches(svc) {
			return locality.Even
		}
		versions[t.GetServiceId()] = t.GetSpecVersion()
	}
	return d
}
