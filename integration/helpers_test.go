package integration_test

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/worker/executor"
)

// ids returns the ids of tasks, sorted.
func ids(tasks []*clusterpb.Task) (out []string) {
	for _, t := range tasks {
		out = append(out, t.GetId())
	}
	slices.Sort(out)
	return out
}

// contains reports whether all of want are among have.
func contains(have []string, want ...string) bool {
	for _, w := range want {
		if !slices.Contains(have, w) {
			return false
		}
	}
	return true
}

// containerStarts returns the total number of container starts.
func containerStarts(c *cluster.Cluster) (n int) {
	for _, node := range c.Nodes {
		n += node.Runtime.Count("Start", "")
	}
	return n
}

// services returns a ServiceService client on conn.
func services(conn grpc.ClientConnInterface) controlpb.ServiceServiceClient {
	return controlpb.NewServiceServiceClient(conn)
}

// scale sets the replicas of a service.
func scale(ctx context.Context, t *testing.T, c *cluster.Cluster, service string, replicas uint32) {
	t.Helper()
	if _, err := services(c.Control()).ScaleService(ctx, &controlpb.ScaleServiceRequest{Service: service, Replicas: replicas}); err != nil {
		t.Fatal(err)
	}
}

// seeds returns n random seeds, or one under -short. If MUSTER_TEST_SEED is set, it returns only
// that seed.
func seeds(t *testing.T, n int) (list []uint64) {
	t.Helper()
	if s, err := strconv.ParseUint(os.Getenv("MUSTER_TEST_SEED"), 10, 64); err == nil {
		return []uint64{s}
	}
	if testing.Short() {
		n = 1
	}
	for range n {
		list = append(list, rand.Uint64N(1_000_000))
	}
	return list
}

// random returns a separate source for each part of a seeded test.
func random(seed, part uint64) *rand.Rand {
	return rand.New(rand.NewPCG(seed, part))
}

// exit returns a process exit with the given code.
func exit(code int32) executor.Exit { return executor.Exit{Code: code} }

func remove(ctx context.Context, t *testing.T, c *cluster.Cluster, service string) {
	t.Helper()
	if _, err := services(c.Control()).RemoveService(ctx, &controlpb.RemoveServiceRequest{Service: service}); err != nil {
		t.Fatal(err)
	}
}

func runOnM1(ctx context.Context, c *cluster.Cluster, lines ...string) {
	c.T().Helper()
	for _, line := range lines {
		if r := c.Nodes["m1"].Muster(ctx, strings.Fields(line)...); r.Status != 0 {
			c.T().Fatalf("%s: %+v", line, r)
		}
	}
}
