package docker_test

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/network"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/docker/dockertest"
	"github.com/muster/muster/internal/goldentest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestNetworkAsJSON(t *testing.T) {
	r := dockertest.Network()
	n := docker.NetworkOf(r.GetNetwork())
	n.Services = docker.NetworkServicesOf(r.GetUsers(), map[string]string{dockertest.Node().GetNode().GetId(): "192.0.2.1"})
	got := marshal(t, n)
	goldentest.Compare(t, "network.json", got)

	var list []network.Inspect
	if err := json.Unmarshal([]byte(got), &list); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(n.Network, list[0].Network, sameAddresses()); diff != "" {
		t.Errorf("network as decoded by Docker (-want +got):\n%s", diff)
	}
	db := list[0].Services["db"]
	if db.VIP.String() != "10.2.0.254" || len(db.Tasks) != 1 || db.Tasks[0].EndpointIP.String() != "10.2.0.129" || db.Tasks[0].Info["Host IP"] != "192.0.2.1" {
		t.Errorf("service as decoded by Docker = %+v", db)
	}
}

// TestIngress checks that Docker's Ingress field identifies the ingress network.
func TestIngress(t *testing.T) {
	n := docker.NetworkOf(&clusterpb.Network{Id: "ingress", Spec: &clusterpb.NetworkSpec{Name: "ingress"}, Subnets: []string{"fd00::/64"}})
	if !n.Ingress || n.EnableIPv4 || !n.EnableIPv6 || n.Labels == nil {
		t.Errorf("%+v", n)
	}
}
