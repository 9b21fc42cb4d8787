package scenario

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// Short names for the rollout states.
const (
	updating          = clusterpb.UpdateStatus_STATE_UPDATING
	Paused            = clusterpb.UpdateStatus_STATE_PAUSED
	Completed         = clusterpb.UpdateStatus_STATE_COMPLETED
	RollbackCompleted = clusterpb.UpdateStatus_STATE_ROLLBACK_COMPLETED
	AtCanary          = clusterpb.UpdateStatus_STATE_CANARY
)

// Services returns a ServiceService client on conn.
func Services(conn grpc.ClientConnInterface) controlpb.ServiceServiceClient {
	return controlpb.NewServiceServiceClient(conn)
}

// Scale sets the replicas of a service.
func Scale(ctx context.Context, t *testing.T, c *cluster.Cluster, service string, replicas uint32) {
	t.Helper()
	if _, err := Services(c.Control()).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: service, Replicas: replicas}); err != nil {
		t.Fatal(err)
	}
}

// Remove removes a service.
func Remove(ctx context.Context, t *testing.T, c *cluster.Cluster, service string) {
	t.Helper()
	if _, err := Services(c.Control()).RemoveService(ctx, &controlpb.RemoveServiceRequest{Service: service}); err != nil {
		t.Fatal(err)
	}
}

// SlowImage returns the behavior of an image that is slow to prepare, start and stop.
func SlowImage() executortest.Behaviour {
	return executortest.Behaviour{PrepareDelay: 300 * time.Millisecond, StartDelay: 200 * time.Millisecond, StopDelay: 400 * time.Millisecond}
}

// StartsAfter returns the behavior of an image whose health check begins to pass after a delay.
func StartsAfter(delay time.Duration) executortest.Behaviour {
	check := &clusterpb.HealthCheck{Test: []string{"CMD", "check"}, StartPeriod: Seconds(2 * delay.Seconds()), StartInterval: Seconds(1)}
	return executortest.Behaviour{Health: check, HealthyAfter: delay}
}

// Exit returns a process exit with the given code.
func Exit(code int32) executor.Exit { return executor.Exit{Code: code} }

// IDs returns the ids of tasks, sorted.
func IDs(tasks []*clusterpb.Task) (out []string) {
	for _, t := range tasks {
		out = append(out, t.GetId())
	}
	slices.Sort(out)
	return out
}

// ServingTaskIDs returns the IDs of a service's serving tasks on a node.
func ServingTaskIDs(c *cluster.Cluster, service string, n *cluster.Node) (list []string) {
	for _, t := range c.Serving(service) {
		if t.GetNodeId() == n.ID {
			list = append(list, t.GetId())
		}
	}
	slices.Sort(list)
	return list
}

// ContainsAll reports whether all of want are among have.
func ContainsAll(have []string, want ...string) bool {
	for _, w := range want {
		if !slices.Contains(have, w) {
			return false
		}
	}
	return true
}

// ContainerStarts returns the total number of container starts.
func ContainerStarts(c *cluster.Cluster) (n int) {
	for _, node := range c.Nodes {
		n += node.Runtime.Count("Start", "")
	}
	return n
}
