// Command generate prints a random raft log and the snapshots that the state machine of release
// c45c217 derives from it. It builds only in the source of that release:
//
//	cp -r generate "$(tools/release/released source c45c217)"
//	go run -C "$(tools/release/released source c45c217)" ./generate SEED | gzip -9 >random.json.gz
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	store "github.com/muster/muster/raftstore"
)

var (
	random *rand.Rand
	state  = store.NewState()
)

func pick[T any](of ...T) T { return of[random.IntN(len(of))] }

func name(prefix string, n int) string { return fmt.Sprint(prefix, random.IntN(n)) }

// version usually returns v, the current version, and sometimes 0 or 1.
func version(v uint64) uint64 { return pick(v, v, v, v, v, v, v, v, 0, 1) }

func spec(old *pb.ServiceSpec) *pb.ServiceSpec {
	if old != nil && random.IntN(2) == 0 {
		s := proto.CloneOf(old)
		s.Mode = &pb.ServiceSpec_Replicated{Replicated: &pb.ReplicatedMode{Replicas: random.Uint32N(9)}}
		s.Task.ForceUpdate += pick[uint64](0, 0, 0, 0, 1)
		return s
	}
	s := &pb.ServiceSpec{Name: name("svc", 9), Update: &pb.UpdateConfig{Canary: random.Uint32N(3)}, Task: &pb.TaskSpec{
		Container: &pb.ContainerSpec{Image: name("img", 2), Hostname: pick("", "h"), Env: []string{pick("A=b", "A={{b}}")}},
		Placement: pick(nil, &pb.Placement{}, &pb.Placement{Platforms: []*pb.Platform{{Os: "linux"}}}),
	}}
	for range random.IntN(3) {
		s.Ports = append(s.Ports, &pb.Port{
			Protocol: pb.Port_Protocol(random.IntN(3)), Mode: pb.Port_Mode(random.IntN(3)),
			Target: 80 + random.Uint32N(2), Published: pick[uint32](0, 0, 80, 81, 30000),
		})
	}
	return s
}

func change(now time.Time) *raftpb.Change {
	serviceID, nodeID, taskID := name("s", 4), name("n", 5), name("t", 12)
	svc, _ := state.Service(serviceID)
	node, _ := state.Node(nodeID)
	update := &pb.UpdateStatus{
		State: pb.UpdateStatus_State(random.IntN(8)), Slots: random.Uint32N(3), Promoted: pick(false, true), Version: version(svc.GetUpdate().GetVersion()),
	}
	status := &pb.TaskStatus{State: pick[pb.TaskState](0, 20, 60, 80, 80, 80, 100, 110), Container: pick(nil, &pb.ContainerStatus{Pid: 7})}
	addresses := pick(nil, []string{name("10.0.0.", 9)}, []string{name("10.0.0.", 9), name("fd00:0::", 9)})
	putService := store.PutService(&pb.Service{Id: serviceID, Version: version(svc.GetVersion()), Spec: spec(svc.GetSpec()), Update: pick(nil, update)})
	createTask := store.CreateTask(&pb.Task{
		Id: taskID, ServiceId: serviceID, Slot: random.Uint32N(2), Spec: svc.GetSpec().GetTask(), SpecVersion: svc.GetSpecVersion(),
		Canary: pick(false, true), Desired: pick[pb.TaskState](60, 80, 80), Status: pick(nil, nil, status), Addresses: pick(nil, addresses),
	})
	earlier := spec(nil)
	earlier.Name = svc.GetSpec().GetName()
	return pick(putService, putService, putService, createTask, createTask,
		store.PutCluster(&pb.Cluster{Version: version(state.Cluster().GetVersion()), RootCa: []byte(name("ca", 9)), IngressSubnets: state.Cluster().GetIngressSubnets()}),
		store.PutClusterSecrets(&pb.ClusterSecrets{Version: version(state.Secrets().GetVersion()), WorkerSecret: name("w", 9)}),
		pick(putService, putService, putService, store.DeleteService(serviceID)),
		store.SetUpdateStatus(serviceID, version(svc.GetSpecVersion()), update),
		store.SetUpdateStatus(serviceID, version(svc.GetSpecVersion()), update),
		store.RollBack(serviceID, version(svc.GetSpecVersion()), update, earlier),
		store.AssignTask(taskID, nodeID, addresses), store.AssignTask(taskID, nodeID, addresses),
		store.SetDesired(taskID, pick[pb.TaskState](60, 80, 100)),
		store.ObserveTask(taskID, status), store.ObserveTask(taskID, status), store.DeleteTask(taskID),
		store.PutNode(&pb.Node{Id: nodeID, Version: version(node.GetVersion()), Role: pick[pb.NodeRole](1, 2), Spec: &pb.NodeSpec{Availability: 2}}),
		store.ObserveNode(&raftpb.ObserveNode{
			Id: nodeID, RaftAddr: pick("", "a:1"), Description: pick(nil, &pb.NodeDescription{Hostname: name("h", 2)}),
			Status: pick(nil, &pb.NodeStatus{State: pick[pb.NodeStatus_State](2, 3)}), Images: pick(nil, &raftpb.NodeImages{Images: pick(nil, []*pb.NodeImage{{Name: "i"}})}),
		}),
		pick(createTask, createTask, store.DeleteNode(nodeID, timestamppb.New(now.Add(time.Minute)))),
	)
}

func main() {
	seed, _ := strconv.ParseUint(os.Args[1], 10, 64)
	random = rand.New(rand.NewPCG(seed, 0))
	var out struct {
		Commands  [][]byte       // from index 1
		Snapshots map[int][]byte // by index
	}
	out.Snapshots = make(map[int][]byte)
	for i := 1; i <= 1500; i++ {
		now := time.Unix(1_800_000_000+int64(i), 0)
		command := &raftpb.Command{ProposedAt: timestamppb.New(now), RequestId: pick("", "", "", "", name("r", 60))}
		for range pick(1, 1, 2, 3) {
			command.Changes = append(command.Changes, change(now))
		}
		if i == 1 {
			command.Changes = []*raftpb.Change{
				store.PutCluster(&pb.Cluster{Id: "c", DataPathPort: 4789, IngressSubnets: []string{"10.0.0.0/16", "fd00::/64"}}),
				store.PutClusterSecrets(&pb.ClusterSecrets{}),
			}
		}
		data, _ := proto.Marshal(command)
		command = new(raftpb.Command)
		_ = proto.Unmarshal(data, command)
		out.Commands = append(out.Commands, data)
		if state, _ = state.Apply(uint64(i), command); i%50 == 0 {
			var snapshot bytes.Buffer
			_ = store.WriteSnapshot(&snapshot, state)
			out.Snapshots[i] = snapshot.Bytes()
		}
	}
	_ = json.NewEncoder(os.Stdout).Encode(out)
}
