package services

import (
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Placement operations of TestSeededModel's model.

// modelCores is the CPU reservation of each model task. All tasks fit on one node.
const modelCores = 1

// preemptByPriority runs a high-priority service that occupies entire nodes for a while, and disrupts the leader during
// that time. The preempted tasks must come back automatically.
func preemptByPriority(m *model) string {
	n := uint32(len(m.Nodes) - m.r.IntN(3))
	m.CreateService("urgent", n, scenario.ReserveCores(scenario.NodeCores), func(s *clusterpb.ServiceSpec) { s.Priority = 1 })
	meanwhile := m.disruptManager()
	time.Sleep(time.Duration(m.r.IntN(5)) * time.Second)
	scenario.Remove(m.ctx, m.t, m.Cluster, "urgent")
	return fmt.Sprintf("take %d nodes by preemption, and %s", n, meanwhile)
}

// rebalance rebalances a random service. The model needs no update, because the desired state stays the same.
func rebalance(m *model) string {
	name := m.name()
	_, err := scenario.Services(m.Control()).RebalanceService(m.ctx, &controlpb.RebalanceServiceRequest{Service: name})
	m.accept("rebalance "+name, err, errdefs.IsNotFound, errdefs.IsFailedPrecondition)
	return "rebalance " + name
}
