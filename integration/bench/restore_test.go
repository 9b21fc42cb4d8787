package bench

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/manager/founding"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// BenchmarkRestore restores 100,000 tasks on a real node, and measures the time to the first acknowledged
// write. None of the nodes in the backup responds, so the result includes the full timeout for contacting
// them.
func BenchmarkRestore(b *testing.B) {
	rack := nodes.Build(b, nodes.Config{Nodes: 1})
	rack.Start()
	node, path := rack.Nodes[0], filepath.Join(rack.Dir, "archive")
	file, err := os.Create(path)
	if err != nil {
		b.Fatal(err)
	}
	defer file.Close()
	if err := backup.Write(file, largeCluster(b, node.Addr), backup.Origin{Time: time.Now()}); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(timed(func() {
		node.MustMuster("swarm", "restore", "--advertise-addr", node.Addr.String(), "--availability", "drain", path)
		node.MustMuster("node", "update", "--label-add", "restored=1", node.Name)
	}).Seconds(), "first-write-s")
}

// largeCluster returns a state with 1,000 services of 100 running tasks, on 100 nodes. The nodes have
// unused addresses close to the given address.
func largeCluster(b *testing.B, near netip.Addr) *state.State {
	b.Helper()
	addr := func(i int) string { a := near.As4(); a[3] = byte(150 + i); return netip.AddrFrom4(a).String() }
	f, err := founding.New(b.Context(), founding.Request{ControlAddr: addr(100) + ":2377"})
	if err != nil {
		b.Fatal(err)
	}
	f.Network.Subnets[0] = "10.128.0.0/14"
	changes, workers := f.Changes(), make([]string, 100)
	for i := range workers {
		workers[i] = id.New()
		changes = append(changes, state.PutNode(&raftpb.PutNode{Id: workers[i], Role: role.Worker}), state.ObserveNode(&raftpb.ObserveNode{
			Id: workers[i], Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
			Description: &clusterpb.NodeDescription{Hostname: fmt.Sprint("w", i), ControlAddr: addr(i) + ":2377", DataAddr: addr(i)},
		}))
	}
	st, next := storetest.ApplyAt(b, state.NewState(), time.Now(), changes...), netip.MustParseAddr("10.128.1.0")
	for s := range 1000 {
		serviceID := id.New()
		st = storetest.ApplyAt(b, st, time.Now(), state.PutService(&raftpb.PutService{Id: serviceID, Spec: &clusterpb.ServiceSpec{
			Name: fmt.Sprint("s", s), Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 100}},
			Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "docker.io/library/nginx:latest", Env: []string{"A=1", "B=2", "C=3"}}}},
		}}))
		svc, _ := st.Service(serviceID)
		changes = nil
		for i, worker := range workers {
			t := slot.Current(svc).Task(id.New(), slot.Slot{Number: uint32(i + 1)}, time.Now())
			next = next.Next()
			changes = append(changes, state.CreateTask(t), state.AssignTask(t.GetId(), worker, storetest.Attached(next.String())),
				state.ObserveTask(t.GetId(), &clusterpb.TaskStatus{State: lifecycle.Running}))
		}
		st = storetest.ApplyAt(b, st, time.Now(), changes...)
	}
	return st
}
