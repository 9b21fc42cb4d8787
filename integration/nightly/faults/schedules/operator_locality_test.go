package schedules

import (
	"slices"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/proto/network"
)

var localityActions = []action{
	{"prefer the replicas on each node", 1, canSplitData, (*operator).preferLocalReplicas},
}

// preferLocalReplicas turns a global service's preference on, updates the service, and turns the preference off.
func (o *operator) preferLocalReplicas() {
	const published = 8090
	workers := o.workers.where((*host).takesTasks)
	o.must("service create -q --name near --mode global --constraint node.role==worker -p %d:80 nginx", published)
	o.must("service update -q --traffic-distribution prefer-same-node near")
	o.must("service update -q --env-add VERSION=2 near")
	o.await(func() error {
		for _, h := range workers {
			endpoints := cluster.Endpoints(h.Node, published)
			if len(endpoints) != 1 || !slices.ContainsFunc(cluster.Containers(h.Node), func(c cluster.Container) bool {
				return slices.Contains(network.Addresses(c.Task.GetAttachments()), endpoints[0].String())
			}) {
				return violation(errNotDone, "%s sends the connections of near to %v, and not only to its own replica", h.Name, endpoints)
			}
		}
		return nil
	})
	o.must("service update -q --traffic-distribution even near")
	o.await(func() error {
		if endpoints := cluster.Endpoints(workers[0].Node, published); len(endpoints) != len(workers) {
			return violation(errNotDone, "%s uses %d of the %d replicas of near", workers[0].Name, len(endpoints), len(workers))
		}
		return nil
	})
	o.must("service rm near")
	time.Sleep(detectionTime)
}
