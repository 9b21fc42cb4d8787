package integration_test

import (
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// What the model of TestModel does to placement.

// modelCores is what each task of the model reserves: all of them fit on one node.
const modelCores = 1

// crowd lets an urgent service take whole nodes for a while, during which something
// happens to the leader. The tasks that it preempts must come back by themselves.
func crowd(m *model) string {
	n := uint32(len(m.Nodes) - m.r.IntN(3))
	m.CreateService("urgent", n, reserveCores(nodeCores), func(s *clusterpb.ServiceSpec) { s.Priority = 1 })
	meanwhile := m.leaderAway()
	time.Sleep(time.Duration(m.r.IntN(5)) * time.Second)
	remove(m.ctx, m.t, m.Cluster, "urgent")
	return fmt.Sprintf("take %d nodes by preemption, and %s", n, meanwhile)
}

// rebalance changes nothing of what a service should be.
func rebalance(m *model) string {
	name := m.name()
	_, err := services(m.Control()).RebalanceService(m.ctx, &controlpb.RebalanceServiceRequest{Service: name})
	m.accept("rebalance "+name, err, errdefs.IsNotFound, errdefs.IsFailedPrecondition)
	return "rebalance " + name
}
