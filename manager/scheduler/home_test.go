package scheduler

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// mounting returns a task spec that mounts the named volumes.
func mounting(names ...string) *clusterpb.TaskSpec {
	c := &clusterpb.ContainerSpec{Image: "x"}
	for _, name := range names {
		c.Mounts = append(c.Mounts, &clusterpb.Mount{Target: "/" + name, Source: &clusterpb.Mount_Volume{
			Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}},
		}})
	}
	return &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{c}}
}

// TestTasksArePlacedWithTheirVolumes checks that a task is placed on the node with the written copy of
// its volume, or stays pending.
func TestTasksArePlacedWithTheirVolumes(t *testing.T) {
	tests := map[string]struct {
		nodes    string
		kept     string // NODE:VOLUME… in order of use; NODE:VOLUME:ro was only read
		replicas uint32
		spec     *clusterpb.TaskSpec
		want     string // the slots' nodes, or why the first is pending
	}{
		"new volume":                       {"a b", "", 1, mounting("data"), "a"},
		"volume on another node":           {"a b", "b:data", 1, mounting("data"), "b"},
		"read later elsewhere":             {"a b c", "c:data b:data:ro", 1, mounting("data"), "c"},
		"only read so far":                 {"a b", "b:data:ro", 1, mounting("data"), "b"},
		"only read on a node that is down": {"a b,down", "b:data:ro", 1, mounting("data"), "a"},
		"written on two nodes": {
			"a b c", "c:data b:data", 1, mounting("data"),
			"nodes b, c each have a copy of its volume data that was written to: constrain the service to one of them",
		},
		"constrained to one of two": {"a b c", "c:data b:data", 1, func() *clusterpb.TaskSpec {
			s := mounting("data")
			s.Placement = &clusterpb.Placement{Constraints: []string{"node.hostname==c"}}
			return s
		}(), "c"},
		"shared by replicas":       {"a b", "b:data", 2, mounting("data"), "b a"},
		"shared on two nodes":      {"a b c", "c:data b:data", 3, mounting("data"), "b c a"},
		"volume per slot":          {"a b c", "c:data-1 b:data-2", 3, mounting("data-{{.Task.Slot}}"), "c b a"},
		"volume per node":          {"a b", "b:data-b", 1, mounting("data-{{.Node.Hostname}}"), "a"},
		"volume on a file server":  {"a b", "b:nfs", 1, mounting("nfs"), "a"},
		"its node is down":         {"a b,down", "b:data", 1, mounting("data"), "its volume data is on node b, which is down"},
		"its node is drained":      {"a b,drain", "b:data", 1, mounting("data"), "its volume data is on node b, which is drained"},
		"its node is paused":       {"a b,pause", "b:data", 1, mounting("data"), "its volume data is on node b, which is paused"},
		"volumes on several nodes": {"a b", "a:x b:y", 1, mounting("x", "y"), "its volume x is on node a, and its volume y on node b"},
		"volume is being removed":  {"a b", "b:gone", 1, mounting("gone"), "volume gone is being removed: node b still has it"},
		"its node has no capacity": {"a,mem=9 b,mem=1", "b:data", 1, func() *clusterpb.TaskSpec {
			s := mounting("data")
			s.Reservations = &clusterpb.Resources{MemoryBytes: 5}
			return s
		}(), "its volume data is on node b: 5B of memory wanted, 1B free"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, tt.nodes)
			kept := make(map[string]*raftpb.NodeVolumes)
			for i, f := range strings.Fields(tt.kept) {
				on, volume, _ := strings.Cut(f, ":")
				volume, readOnly := strings.CutSuffix(volume, ":ro")
				if kept[on] == nil {
					kept[on] = &raftpb.NodeVolumes{}
				}
				v := &clusterpb.NodeVolume{Spec: &clusterpb.VolumeSpec{Name: volume}, UsedAt: timestamppb.New(w.Now.Add(time.Duration(i) * time.Second))}
				if readOnly {
					v.UsedAt = &timestamppb.Timestamp{}
				}
				if volume == "nfs" {
					v.Spec.Options = map[string]string{"type": "nfs"}
				}
				kept[on].Volumes = append(kept[on].Volumes, v)
			}
			for on, volumes := range kept {
				w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: on, Volumes: volumes}))
			}
			if strings.Contains(tt.kept, "gone") {
				w.Apply(state.RemoveVolume("gone"))
			}
			w.Apply(state.PutService(&raftpb.PutService{Id: "s", Spec: &clusterpb.ServiceSpec{
				Name: "db", Task: tt.spec, Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: tt.replicas}},
			}}))
			addTasks(t, w, "s", strings.Repeat("1 ", int(tt.replicas)), tt.spec)
			w.Settle(Controller())
			var got []string
			for task := range w.State.TasksOf("s") {
				if task.GetNodeId() == "" {
					got = []string{task.GetStatus().GetErr()}
					break
				}
				got = append(got, task.GetNodeId())
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
