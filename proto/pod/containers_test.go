package pod

import (
	"testing"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func containerReserving(name string, role clusterpb.ContainerSpec_Role, cpus, memory int64) *clusterpb.ContainerSpec {
	return &clusterpb.ContainerSpec{Name: name, Role: role, Reservations: &clusterpb.Resources{NanoCpus: cpus, MemoryBytes: memory}}
}

func TestReservations(t *testing.T) {
	type list = []*clusterpb.ContainerSpec
	for name, tt := range map[string]struct {
		others       list
		cpus, memory int64
	}{
		"main container only":             {nil, 10, 100},
		"sidecars add up":                 {list{containerReserving("a", Sidecar, 1, 2), containerReserving("b", Sidecar, 3, 4)}, 14, 106},
		"init containers do not add up":   {list{containerReserving("a", Init, 20, 60), containerReserving("b", Init, 15, 60)}, 20, 100},
		"init container before a sidecar": {list{containerReserving("a", Init, 20, 0), containerReserving("b", Sidecar, 5, 0)}, 20, 100},
		"init container after a sidecar":  {list{containerReserving("b", Sidecar, 5, 0), containerReserving("a", Init, 20, 0)}, 25, 100},
	} {
		got := Reservations(&clusterpb.TaskSpec{
			Containers:   append(list{{}}, tt.others...),
			Reservations: &clusterpb.Resources{NanoCpus: 10, MemoryBytes: 100, Generic: []*clusterpb.GenericResource{{Kind: "gpu", Amount: 1}}},
		})
		if got.GetNanoCpus() != tt.cpus || got.GetMemoryBytes() != tt.memory || len(got.GetGeneric()) != 1 {
			t.Errorf("%s: reserves %v, want %d, %d and the gpu", name, got, tt.cpus, tt.memory)
		}
	}
}

func TestNarrow(t *testing.T) {
	task := &clusterpb.Task{Id: "t1", Generic: []*clusterpb.GenericResource{{Kind: "gpu"}}, Spec: &clusterpb.TaskSpec{
		Hostname: "shared", Limits: &clusterpb.Resources{Pids: 5}, Containers: []*clusterpb.ContainerSpec{{}, containerReserving("proxy", Sidecar, 1, 2)},
	}}
	before := proto.CloneOf(task)
	if main := Narrow(task, 0); main.GetId() != "t1" || Several(main.GetSpec()) || main.GetSpec().GetLimits().GetPids() != 5 || len(main.GetGeneric()) != 1 {
		t.Errorf("the main container sees %v", main)
	}
	side := Narrow(task, 1)
	if side.GetId() != "t1.proxy" || Name(side) != Name(task) || side.GetSpec().GetHostname() != "shared" ||
		side.GetSpec().GetLimits() != nil || len(side.GetGeneric()) != 0 {
		t.Errorf("the sidecar sees %v", side)
	}
	if !proto.Equal(task, before) {
		t.Errorf("the task was changed to %v", task)
	}
}
