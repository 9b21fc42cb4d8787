package schedules

import (
	"slices"
	"time"

	"github.com/muster/muster/integration/cluster"
)

var spreadActions = []action{
	{"let a service spread to a resumed node", 1, canSplitData, (*operator).spreadAutomatically},
}

// spreadAutomatically creates a service with a replica for each worker while one worker is paused.
func (o *operator) spreadAutomatically() {
	paused := pick(o.rand, o.workers.where((*host).takesTasks))
	replicas := len(o.workers.where((*host).takesTasks))
	o.must("node update --availability pause %s", paused.Name)
	o.must("service create -q --name even --replicas %d --constraint node.role==worker --label muster.rebalance=auto nginx", replicas)
	o.must("node update --availability active %s", paused.Name)
	time.Sleep(time.Minute + tickPeriod)
	o.await(func() error {
		if !slices.ContainsFunc(cluster.Containers(paused.Node), func(c cluster.Container) bool { return c.Task.GetServiceName() == "even" }) {
			return violation(errNotDone, "no replica of even has moved to %s", paused.Name)
		}
		return nil
	})
	o.must("service rm even")
	time.Sleep(detectionTime)
}
