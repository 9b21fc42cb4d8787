package backup_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	api "github.com/muster/muster/manager/api/backup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// stateOnlyStore is a fake store that only implements State.
type stateOnlyStore struct {
	once.Store
	state *state.State
}

func (f stateOnlyStore) State() *state.State { return f.state }

// largeState returns 1,000 services of 100 running tasks on 1,000 nodes. IDs are random, so the state
// compresses no better than a real one.
func largeState(b *testing.B) *state.State {
	b.Helper()
	nodes := make([]string, 1000)
	changes := []*raftpb.Change{state.CreateCluster(&raftpb.CreateCluster{Id: id.New()}), storetest.Ingress("10.0.0.0/8")}
	for i := range nodes {
		nodes[i] = id.New()
		changes = append(changes, state.PutNode(&raftpb.PutNode{Id: nodes[i], Role: clusterpb.NodeRole_NODE_ROLE_WORKER}))
	}
	s := storetest.State(b, changes...)
	for n := range 1000 {
		svc := &raftpb.PutService{Id: id.New(), Spec: &clusterpb.ServiceSpec{Name: fmt.Sprint("web-", n), Task: &clusterpb.TaskSpec{
			Containers: []*clusterpb.ContainerSpec{{
				Image: "registry.example.com/team/web:" + id.New(), Labels: map[string]string{"team": "web", "tier": "front"},
				Env: []string{"DATABASE_URL=postgres://db/" + id.New(), "LOG_LEVEL=info", "WORKERS=4"},
			}},
		}}}
		changes = []*raftpb.Change{state.PutService(svc)}
		for slot := range 100 {
			i, task := n*100+slot+2, id.New()
			changes = append(changes,
				state.CreateTask(&clusterpb.Task{
					Id: task, ServiceId: svc.GetId(), ServiceName: svc.GetSpec().GetName(), Slot: uint32(slot + 1), Spec: svc.GetSpec().GetTask(), Desired: lifecycle.Running,
				}),
				state.AssignTask(task, nodes[i%len(nodes)], storetest.Attached(fmt.Sprintf("10.%d.%d.%d", i>>16, i>>8&255, i&255))),
				state.ObserveTask(task, &clusterpb.TaskStatus{State: lifecycle.Running, At: timestamppb.Now()}))
		}
		s = storetest.Apply(b, s, changes...)
	}
	return s
}

// BenchmarkBackup runs "swarm backup" of 100,000 tasks against the leader's handler, from the request
// to the synced file. The difference between the two sub-benchmarks is the cost of scrypt.
func BenchmarkBackup(b *testing.B) {
	c := newClient(b, &api.Server{Store: stateOnlyStore{state: largeState(b)}, Taker: api.Taker{Log: slog.New(slog.DiscardHandler)}})
	for _, with := range [][2]string{{"key", "-R key.pub"}, {"passphrase", "--passphrase-file -"}} {
		b.Run(with[0], func(b *testing.B) {
			for b.Loop() {
				c.In = strings.NewReader("open sesame")
				if _, err := c.run(b.Context(), with[1]+" --force file"); err != nil {
					b.Fatal(err)
				}
			}
			info, err := os.Stat(filepath.Join(c.Dir, "file"))
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(info.Size())/1e6, "MB")
		})
	}
}
