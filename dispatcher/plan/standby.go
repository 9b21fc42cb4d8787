package plan

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// standbyServices lists, by node ID, the services that would follow a failover to that node. The node fetches their
// images beforehand, so that a failover depends neither on a registry nor on the failed node. It is immutable.
type standbyServices struct {
	byNode map[string][]*clusterpb.Service
}

// next returns the services in v, and adds the nodes whose list has changed to d.
func (s *standbyServices) next(v View, d dirtySet) *standbyServices {
	old := s.byNode
	if !d.settings && (len(old) == 0 || len(d.imageUsers) == 0) {
		return s
	}
	next := make(map[string][]*clusterpb.Service)
	for record := range v.Volumes() {
		target := record.GetStandby().GetTarget()
		for _, id := range record.GetStandby().GetServiceIds() {
			if svc, ok := v.Service(id); ok && target != "" && !slices.Contains(next[target], svc) {
				next[target] = append(next[target], svc)
			}
		}
	}
	for _, lists := range []map[string][]*clusterpb.Service{old, next} {
		for nodeID := range lists {
			if !slices.Equal(old[nodeID], next[nodeID]) {
				d.nodes[nodeID] = struct{}{}
			}
		}
	}
	return &standbyServices{byNode: next}
}
