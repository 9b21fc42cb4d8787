package standalone

import (
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestProbeTarget(t *testing.T) {
	c := &standalonepb.Container{State: standalonepb.State_STATE_RUNNING, Network: &standalonepb.Sandbox{
		Ports: []*standalonepb.PortBinding{{Protocol: "udp", Target: 53}, {Protocol: "tcp", Target: 80}},
		Endpoints: []*standalonepb.Endpoint{
			{Addresses: []string{"10.0.0.2/24"}, ClusterNetwork: &clusterpb.Network{}},
			{Addresses: []string{"fd00::2/64", "172.17.0.2/16"}},
		},
	}}
	if got, ok := probeTarget(c); !ok || got.Addr.String() != "172.17.0.2" || !slices.Equal(got.Ports, []uint16{80}) {
		t.Errorf("got %+v, %v", got, ok)
	}
	c.State = standalonepb.State_STATE_PAUSED
	if _, ok := probeTarget(c); ok {
		t.Error("a paused container is probed")
	}
}
