package containers

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

func TestOnlyMeshPortsPutAContainerInTheIngressNetwork(t *testing.T) {
	for _, mode := range []clusterpb.Port_Mode{clusterpb.Port_MODE_HOST, clusterpb.Port_MODE_INGRESS} {
		v := viewOf(&containerspb.Container{
			Task: &clusterpb.Task{
				Spec:        &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "nginx"}}},
				Status:      &clusterpb.TaskStatus{State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{State: pod.Running}}},
				Ports:       []*clusterpb.Port{{Target: 80, Published: 8080, Mode: mode}},
				Attachments: []*clusterpb.Attachment{{NetworkId: network.Ingress, Addresses: []string{"10.128.0.5", "fd00::5"}}},
			},
			Networks: []*clusterpb.Network{{Id: network.Ingress, Spec: &clusterpb.NetworkSpec{Name: network.Ingress, Ipv6: true}}},
		})
		meshed, d := mode == clusterpb.Port_MODE_INGRESS, detailsOf(v)
		e, listed := d.NetworkSettings.Networks[network.Ingress]
		if listed != meshed || v.inNetwork(network.Ingress) != meshed || (len(d.NetworksAttachments) > 0) != meshed {
			t.Errorf("%v: networks %v and attachments %v", mode, d.NetworkSettings.Networks, d.NetworksAttachments)
		}
		if listed && (!e.IPAddress.IsValid() || e.GlobalIPv6Address.IsValid()) {
			t.Errorf("addresses %s and %s, want only the first", e.IPAddress, e.GlobalIPv6Address)
		}
	}
}
