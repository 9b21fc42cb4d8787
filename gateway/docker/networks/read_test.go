package networks

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/docker/decode"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func wantSubnets(t *testing.T, n catalog.Network, want string) {
	t.Helper()
	var got string
	for _, c := range show(n).IPAM.Config {
		got += fmt.Sprint("[", c.Subnet)
		if c.Gateway.IsValid() {
			got += fmt.Sprint(" ", c.Gateway)
		}
		got += "]"
	}
	if got != want {
		t.Errorf("subnets and gateways %s, want %s", got, want)
	}
}

// stored returns the network that the managers store for a request.
func stored(t *testing.T, request string) catalog.Network {
	t.Helper()
	var body decode.Network
	if err := json.Unmarshal([]byte(request), &body); err != nil {
		t.Fatal(err)
	}
	spec, err := decode.NetworkSpec(body)
	if err != nil {
		t.Fatal(err)
	}
	n := &clusterpb.Network{Id: "id", Spec: spec, Subnets: []string{"10.0.1.0/24"}, DockerForm: decode.NetworkForm(body, spec)}
	if spec.GetIngress() {
		n.Id, n.Subnets = network.Ingress, append(n.Subnets, "fd00::/64")
	}
	return catalog.Network{NetworkView: &controlpb.NetworkView{Network: n}}
}

// Terraform replaces a network that has a gateway which the configuration lacks.
func TestBridgeShowsRequestedSubnetsAsSent(t *testing.T) {
	for want, requested := range map[string][]*standalonepb.Subnet{
		"[10.0.1.0/24 10.0.1.9][fd00::/64 fd00::1]": nil,
		"[10.0.1.0/24][fd00::/64 fd00::1]":          {{Subnet: "10.0.1.0/24"}},
		"[10.0.1.0/24 10.0.1.9][fd00::/64]":         {{Subnet: "10.0.1.0/24", Gateway: "10.0.1.9"}, {Subnet: "fd00::/64"}},
	} {
		allocated := &clusterpb.Network{Subnets: []string{"10.0.1.0/24", "fd00::/64"}, Spec: &clusterpb.NetworkSpec{Local: true, Subnets: []*clusterpb.SubnetSpec{
			{Subnet: "10.0.1.0/24", Reserved: map[string]string{"10.0.1.9": "gateway"}},
			{Subnet: "fd00::/64", Reserved: map[string]string{"fd00::1": "gateway"}},
		}}}
		bridge := &standalonepb.Bridge{Spec: &standalonepb.BridgeSpec{Subnets: requested}}
		wantSubnets(t, catalog.Network{NetworkView: &controlpb.NetworkView{Network: allocated}, Bridge: bridge}, want)
	}
}

func TestClusterNetworkShowsDockersSubnets(t *testing.T) {
	const ingress, withGateway = `"Driver":"overlay","Ingress":true`, "[10.0.1.0/24 10.0.1.1]"
	for request, want := range map[string]string{
		`"Driver":"bridge"`: withGateway,
		`"Driver":"bridge","IPAM":{"Config":[{"Subnet":"10.0.1.0/24"}]}`:  "[10.0.1.0/24]",
		`"Driver":"overlay","IPAM":{"Config":[{"Subnet":"10.0.1.0/24"}]}`: withGateway,
		ingress:                        withGateway,
		ingress + `,"EnableIPv6":true`: withGateway + "[fd00::/64 fd00::1]",
		ingress + `,"IPAM":{"Config":[{"Subnet":"10.0.1.0/24"},{"Subnet":"fd00::/64"}]}`: withGateway + "[fd00::/64 fd00::1]",
	} {
		t.Run(request, func(t *testing.T) { wantSubnets(t, stored(t, `{"Name":"n",`+request+`}`), want) })
	}
}
