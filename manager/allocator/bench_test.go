package allocator

import (
	"fmt"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// BenchmarkAttach measures a pass for one task in a cluster with 200 networks and 10,000 services
// of three tasks each.
func BenchmarkAttach(b *testing.B) {
	changes := []*raftpb.Change{storetest.Ingress("10.128.0.0/16", "fd00::/64")}
	for i := range 200 {
		changes = append(changes, storetest.Network(fmt.Sprintf("x%d", i), fmt.Sprintf("net%d", i), fmt.Sprintf("10.1.%d.0/24", i)))
	}
	for i := range 10_000 {
		id, in := fmt.Sprintf("s%d", i), i%200
		spec := &clusterpb.ServiceSpec{Name: id, Task: &clusterpb.TaskSpec{Networks: storetest.Networks(fmt.Sprintf("net%d", in))}}
		changes = append(changes, storetest.PutService(&clusterpb.Service{Id: id, Spec: spec}))
		for j := range 3 {
			n := 3*i + j
			changes = append(changes, state.CreateTask(&clusterpb.Task{
				Id: fmt.Sprintf("t%d", n), ServiceId: id, Spec: spec.GetTask(), Desired: lifecycle.Running,
				Attachments: []*clusterpb.Attachment{
					{NetworkId: network.Ingress, Addresses: []string{fmt.Sprintf("10.128.%d.%d", n/250, n%250+2), fmt.Sprintf("fd00::%x", n/250*256+n%250+2)}},
					{NetworkId: fmt.Sprintf("x%d", in), Addresses: []string{fmt.Sprintf("10.1.%d.%d", in, i/200*3+j+2)}},
				},
			}))
		}
	}
	s := storetest.State(b, changes...)
	leader := New()
	leader.On(s)
	for b.Loop() {
		if _, err := leader.On(s).Attach(taskInNetworks("net7")); err != nil {
			b.Fatal(err)
		}
	}
}
