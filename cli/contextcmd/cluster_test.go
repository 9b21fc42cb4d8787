package contextcmd

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// manager is the only manager of a cluster.
type manager struct {
	grpc.ClientConnInterface
	apiOverHTTPS bool
}

func (m manager) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *controlpb.GetClusterResponse:
		r.Cluster = &clusterpb.Cluster{Spec: &clusterpb.ClusterSpec{ApiOverHttps: m.apiOverHTTPS}}
	case *controlpb.ListNodesResponse:
		r.Nodes = []*controlpb.NodeView{{
			Node:    &clusterpb.Node{Description: &clusterpb.NodeDescription{ControlAddr: "a:2377"}},
			Manager: controlpb.NodeView_REACHABILITY_REACHABLE,
		}}
	}
	return nil
}

// A load balancer may forward its port 443 to the control port.
func TestRefreshKeepsPort443OnlyIfTheManagersServeIt(t *testing.T) {
	for isServed, want := range map[bool]string{true: "[tcp://a:443]", false: "[tcp://a:2377]"} {
		c := contexts.Context{Hosts: []endpoint.Endpoint{{Scheme: endpoint.TCP, Addr: "balancer:443"}}}
		err := clusterParts{hosts: true}.fetch(t.Context(), manager{apiOverHTTPS: isServed}, &c)
		if err != nil || fmt.Sprint(c.Hosts) != want {
			t.Errorf("got %s, %v, want %s", c.Hosts, err, want)
		}
	}
}
