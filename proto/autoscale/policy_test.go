package autoscale

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

func TestFullCPU(t *testing.T) {
	cpus := func(n int64) *clusterpb.Resources { return &clusterpb.Resources{NanoCpus: n} }
	single := []*clusterpb.ContainerSpec{{}}
	several := []*clusterpb.ContainerSpec{
		{},
		{Role: clusterpb.ContainerSpec_ROLE_INIT, Limits: cpus(100)},
		{Role: clusterpb.ContainerSpec_ROLE_SIDECAR, Reservations: cpus(10)},
	}
	for want, task := range map[int64]*clusterpb.TaskSpec{
		2:   {Containers: single, Limits: cpus(2), Reservations: cpus(1)},
		1:   {Containers: single, Reservations: cpus(1)},
		12:  {Containers: several, Limits: cpus(2)},
		1e9: {Containers: several},
	} {
		if got := FullCPU(task); got != want {
			t.Errorf("%v: %d, want %d", task, got, want)
		}
	}
}

func TestOnDemandRequiresStableAddress(t *testing.T) {
	in := func(network string) *clusterpb.TaskSpec {
		return &clusterpb.TaskSpec{Networks: []*clusterpb.AttachmentSpec{{Network: network}}}
	}
	for s, want := range map[*clusterpb.ServiceSpec]bool{
		{Ports: []*clusterpb.Port{{Target: 80}}}:                                 true,
		{Ports: []*clusterpb.Port{{Target: 80, Mode: clusterpb.Port_MODE_HOST}}}: false,
		{Task: in("back")}: true,
		{Task: in("host")}: false,
		{Task: in("back"), EndpointMode: clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR}: false,
	} {
		svc := &clusterpb.Service{Spec: s, Autoscale: &clusterpb.Autoscale{Policy: &clusterpb.AutoscalePolicy{Max: 1}}}
		if got := OnDemand(svc); got != want {
			t.Errorf("%v: %v, want %v", s, got, want)
		}
	}
}

// TestSlotsUpToTheMaximumKeepTheirVolumes checks that the volumes of all slots up to the maximum replica count are
// protected from pruning.
func TestSlotsUpToTheMaximumKeepTheirVolumes(t *testing.T) {
	volume := &clusterpb.VolumeSpec{Name: "data-{{.Task.Slot}}"}
	mounts := []*clusterpb.Mount{{Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{Volume: volume}}, Target: "/data"}}
	svc := &clusterpb.Service{
		Spec:      &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Mounts: mounts}}}},
		Autoscale: &clusterpb.Autoscale{Policy: &clusterpb.AutoscalePolicy{Max: 3}},
	}
	if next := slices.Collect(spec.NextTasks(svc, slices.Values([]*clusterpb.Task{}), nil)); len(next) != 3 {
		t.Errorf("%d next tasks at zero replicas, want 3", len(next))
	}
}
