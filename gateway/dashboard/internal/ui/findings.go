package ui

import (
	"slices"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// Findings is the cluster's list of findings, indexed by the objects that they concern. It is immutable. The zero value
// reports every health as unknown.
type Findings struct {
	all      Health
	byObject map[objectKey][]*clusterpb.Finding
}

// objectKey identifies an object. Its kind is that of a finding's subject, or one of the following.
type objectKey struct{ kind, id string }

const (
	kindServiceName = "service name"
	kindStack       = "stack"
)

// IndexFindings attributes findings to their objects. The routes and volumes are needed only if they have findings.
// isComplete is false if findings may be missing.
func IndexFindings(list []*clusterpb.Finding, isComplete bool, routes []*controlpb.RouteView, volumes []*controlpb.VolumeView) Findings {
	x := Findings{
		all:      Health{Findings: slices.SortedStableFunc(slices.Values(list), compareFindings), Known: isComplete},
		byObject: make(map[objectKey][]*clusterpb.Finding),
	}
	for _, f := range x.all.Findings {
		x.add(f, finding.KindName(f), f.GetSubject().GetId())
		if victim := finding.VictimOf(f.GetKey()); victim.Kind == finding.VictimService {
			x.add(f, kindServiceName, victim.Name)
		} else if victim.Kind == finding.VictimVolume {
			x.add(f, "volume", victim.Name)
		}
		if f.GetKey() == finding.KeyDown { // a service that waits for a down node has no finding of its own
			for _, name := range f.GetAffected() {
				x.add(f, kindServiceName, name)
			}
		}
	}
	for _, v := range routes {
		for _, f := range x.OfRoute(v.GetRoute().GetRoute()).Findings {
			x.add(f, kindStack, v.GetRoute().GetStack())
			x.add(f, "service", v.GetRoute().GetOwnerId()) // an older manager does not report service_ids
			for _, serviceID := range v.GetServiceIds() {
				x.add(f, "service", serviceID)
			}
		}
	}
	for _, v := range volumes {
		for _, f := range x.OfVolume(v.GetVolume().GetId()).Findings {
			x.add(f, kindStack, v.GetVolume().GetSpec().GetLabels()[stack.Label])
		}
	}
	return x
}

func (x Findings) add(f *clusterpb.Finding, kind, id string) {
	key := objectKey{kind, id}
	x.byObject[key] = append(x.byObject[key], f)
}

func (x Findings) of(kind, id string) Health {
	return Health{Known: x.all.Known}.With(Health{Findings: x.byObject[objectKey{kind, id}]})
}

// All returns every finding.
func (x Findings) All() Health { return x.all }

// OfService returns the findings of a service and its routes, and those of nodes that name the service.
func (x Findings) OfService(id, name string) Health {
	return x.of("service", id).With(x.of(kindServiceName, name))
}

// OfStack returns the findings of a stack's routes and volumes. It does not include those of its services.
func (x Findings) OfStack(name string) Health { return x.of(kindStack, name) }

// OfNode returns the findings of a node.
func (x Findings) OfNode(id string) Health { return x.of("node", id) }

// OfVolume returns the findings of a volume.
func (x Findings) OfVolume(name string) Health { return x.of("volume", name) }

// OfRoute returns the findings of a route and of its host.
func (x Findings) OfRoute(route *clusterpb.Route) Health {
	return x.of("route", route.GetHost()).Where(func(f *clusterpb.Finding) bool {
		return f.GetKey() == "" || f.GetKey() == spec.RouteName(route)
	})
}

// OfVictim returns the findings of a node that name a standalone container or a Compose project.
func (x Findings) OfVictim(nodeID string, victim finding.Victim) Health {
	return x.OfNode(nodeID).Where(func(f *clusterpb.Finding) bool { return f.GetKey() == victim.Key() })
}
