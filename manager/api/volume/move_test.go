package volume

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestVolumeOfABarePodStays(t *testing.T) {
	mount := &clusterpb.Mount{Target: "/data", Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: "data"}}}}
	task := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "db", Mounts: []*clusterpb.Mount{mount}}}}
	st := storetest.State(t,
		state.PutNode(&raftpb.PutNode{Id: "a", Spec: &clusterpb.NodeSpec{}}),
		state.PutService(&raftpb.PutService{Id: "db", Spec: &clusterpb.ServiceSpec{Name: "db", Task: task, Labels: map[string]string{kubename.OwnerLabel: "pods/db"}}}),
		state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: "db", Slot: 1, Desired: lifecycle.Running, Spec: task}),
		state.AssignTask("t", "a", nil))
	source, _ := st.Node("a")
	check := func(name string) error {
		return new(Server).checkServices(&move{state: st, names: []string{name}, source: source, target: &clusterpb.Node{Id: "b"}})
	}
	if err := check("data"); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "bare Pod") {
		t.Errorf("the Pod's volume: %v", err)
	}
	if err := check("other"); err != nil {
		t.Errorf("another volume: %v", err)
	}
}
