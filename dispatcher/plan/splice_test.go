package plan

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/route/locality"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// churn changes the service web, which has a port and two networks, and its tasks at random.
type churn struct {
	*world

	rng   *rand.Rand
	tasks int
}

func newChurn(t *testing.T, seed uint64, replicas int) *churn {
	t.Helper()
	c := &churn{rng: rand.New(rand.NewPCG(seed, 0)), world: newWorld(t, slices.Concat(addNode("n0"), addNode("n1"), addNode("n2"), []*raftpb.Change{
		addNetwork("x1", "10.1.0.0/16"), addNetwork("x2", "10.2.0.0/16"), addService("web", 80),
	})...)}
	c.apply(edited(c.service(), func(s *clusterpb.ServiceSpec) {
		s.Task.Networks, s.Task.Hostname = networks("x1/www", "x2"), "on-{{.Node.Hostname}}"
	}))
	for range replicas {
		id, changes := c.newTask()
		c.apply(append(changes, taskIs(id, lifecycle.Running))...)
	}
	return c
}

func (c *churn) service() *clusterpb.Service {
	svc, _ := c.st.Service("web")
	return svc
}

func oneOf[T any](c *churn, values ...T) T { return values[c.rng.IntN(len(values))] }

// newTask creates and assigns a task of the current spec. Its ID sorts anywhere among the others.
func (c *churn) newTask() (id string, changes []*raftpb.Change) {
	c.tasks++
	svc, host := c.service(), fmt.Sprintf("%d.%d", c.tasks/250, c.tasks%250+1)
	id = fmt.Sprint("t", c.rng.IntN(10), "-", c.tasks)
	var addresses []string
	for _, a := range svc.GetSpec().GetTask().GetNetworks() {
		addresses = append(addresses, fmt.Sprintf("%s=10.%s.%s", a.GetNetwork(), a.GetNetwork()[1:], host))
	}
	return id, []*raftpb.Change{
		state.CreateTask(&clusterpb.Task{
			Id: id, ServiceId: "web", Slot: uint32(c.tasks), Desired: lifecycle.Running,
			Spec: svc.GetSpec().GetTask(), SpecVersion: svc.GetSpecVersion(), Ports: svc.GetPorts(),
		}),
		state.AssignTask(id, oneOf(c, "n0", "n1", "n2"), attached("10.0."+host, addresses...)),
	}
}

func (c *churn) taskChange() []*raftpb.Change {
	current := slices.Collect(withoutHistory(c.st).TasksOf("web"))
	if c.rng.IntN(len(current)+1) < 1 {
		_, changes := c.newTask()
		return changes[:1+min(1, c.rng.IntN(8))]
	}
	id := oneOf(c, current...).GetId()
	reports := func(listened, silent []uint32) *raftpb.Change {
		return state.ObserveTask(id, &clusterpb.TaskStatus{State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{ListenedPorts: listened, SilentPorts: silent}}})
	}
	unhealthy := &clusterpb.TaskStatus{State: lifecycle.Running, Health: &clusterpb.HealthStatus{State: clusterpb.HealthStatus_STATE_UNHEALTHY}}
	return oneOf(c,
		[]*raftpb.Change{reports([]uint32{80}, nil)}, []*raftpb.Change{reports([]uint32{80}, nil)},
		[]*raftpb.Change{reports(nil, []uint32{80})}, []*raftpb.Change{reports([]uint32{80}, []uint32{80})},
		[]*raftpb.Change{reports([]uint32{81}, []uint32{80})}, []*raftpb.Change{state.ObserveTask(id, unhealthy)},
		[]*raftpb.Change{oneOf(c,
			state.SetDesired(id, lifecycle.Shutdown, ""), taskIs(id, lifecycle.Failed), state.DeleteTask(id), state.DeleteTask(id),
			state.ConnectTask(&raftpb.ConnectTask{Id: id, NetworkId: "x2", Aliases: []string{oneOf(c, "a", "b")}, Addresses: []string{fmt.Sprint("10.2.200.", 1+c.rng.IntN(250))}}),
		)},
	)
}

func (c *churn) otherChange() *raftpb.Change {
	svc, node := c.service(), nodeIs(oneOf(c, "n0", "n1", "n2"), clusterpb.NodeStatus_STATE_READY)
	switch c.rng.IntN(6) {
	case 0:
		node.GetObserveNode().Status.State = clusterpb.NodeStatus_STATE_DOWN
	case 1:
		node.GetObserveNode().Description.Hostname = "renamed"
	case 2:
		return state.SetUpdateStatus(svc, &clusterpb.UpdateStatus{
			State:   oneOf(c, clusterpb.UpdateStatus_STATE_UPDATING, clusterpb.UpdateStatus_STATE_PAUSED, clusterpb.UpdateStatus_STATE_COMPLETED),
			Traffic: &clusterpb.TrafficVerdict{Result: oneOf(c, 0, clusterpb.TrafficVerdict_RESULT_FAILED, clusterpb.TrafficVerdict_RESULT_WARMING_UP)},
		})
	case 3:
		return edited(svc, oneOf(c,
			func(s *clusterpb.ServiceSpec) { s.Task.Hostname += "x" },
			func(s *clusterpb.ServiceSpec) { s.Task.Networks = networks(oneOf(c, "x1", "x1/a")) },
			func(s *clusterpb.ServiceSpec) { s.AllowFrom = oneOf(c, nil, []*clusterpb.Caller{{From: "db"}}) },
			func(s *clusterpb.ServiceSpec) { s.TrafficDistribution = oneOf(c, locality.Even, locality.SameNode) },
		))
	case 4:
		put := addService("web", oneOf[uint32](c, 80, 81))
		put.GetPutService().Spec.Task, put.GetPutService().Version = svc.GetSpec().GetTask(), svc.GetVersion()
		return put
	}
	return node
}

// sharesEndpoints reports, for the port and for the first network, whether the mesh has a new entry that reuses
// endpoints of the old one. A rebuilt entry does not.
func sharesEndpoints(old, next *mesh) (port, network bool) {
	a, b := owner(old.claims.Get("web")), owner(next.claims.Get("web"))
	s, t := old.services.Get("web")[0], next.services.Get("web")[0]
	return a != b && overlap(a.GetEndpoints(), b.GetEndpoints()), s != t && overlap(s.GetEndpoints(), t.GetEndpoints())
}

func overlap[E comparable](a, b []E) bool {
	return slices.ContainsFunc(a, func(e E) bool { return slices.Contains(b, e) })
}

func TestTaskChangeRebuildsNoEntry(t *testing.T) {
	c := newChurn(t, 1, 5)
	id, changes := c.newTask()
	c.apply(changes...)
	for _, change := range []*raftpb.Change{taskIs(id, lifecycle.Running), taskIs(id, lifecycle.Failed)} {
		old := c.plan.mesh
		c.apply(change)
		if port, network := sharesEndpoints(old, c.plan.mesh); !port || !network {
			t.Errorf("after %v: the port keeps its other endpoints: %t, the network: %t", change, port, network)
		}
	}
}

// TestSeededSpliceEqualsRebuild compares the mesh that follows random changes with the mesh of a new leader.
func TestSeededSpliceEqualsRebuild(t *testing.T) {
	needs.Bulk(t)
	seed, err := strconv.ParseUint(os.Getenv("MUSTER_TEST_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64N(1e9)
	}
	t.Logf("MUSTER_TEST_SEED=%d", seed)
	const rounds, steps = 100, 60
	spliced := 0
	for round := range rounds {
		c := newChurn(t, seed+uint64(round), round%8)
		for step := range steps {
			changes, old := c.taskChange(), c.plan.mesh
			for c.rng.IntN(3) == 0 {
				changes = append(changes, c.taskChange()...)
			}
			if c.rng.IntN(8) == 0 {
				changes = append(changes, c.otherChange())
			}
			c.try(changes...)
			c.send("n0") // checks the patches
			expectSameMesh(t, fmt.Sprintf("round %d, step %d, %v", round, step, changes), First(c.st, c.st.Index).mesh, c.plan.mesh)
			if port, network := sharesEndpoints(old, c.plan.mesh); port || network {
				spliced++
			}
		}
	}
	t.Logf("%d of %d steps were spliced", spliced, rounds*steps)
	if spliced < rounds*steps/20 {
		t.Error("too few steps were spliced")
	}
}

func expectSameMesh(t *testing.T, step string, want, got *mesh) {
	t.Helper()
	entries := func(m *mesh) (list []proto.Message) {
		for _, c := range m.claims.Get("web") {
			list = append(list, c.port)
		}
		for _, s := range m.services.Get("web") {
			list = append(list, s)
		}
		return list
	}
	if !slices.EqualFunc(entries(want), entries(got), proto.Equal) || want.digest != got.digest {
		t.Fatalf("%s: the entries or digests differ (-rebuilt +followed):\n%s", step, cmp.Diff(entries(want), entries(got), protocmp.Transform()))
	}
}
