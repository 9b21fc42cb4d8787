package founding

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/allocator/ipam"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/storetest"
)

func TestInitialStateIsComplete(t *testing.T) {
	f, err := New(t.Context(), Request{
		ControlAddr: "192.0.2.1:2377", Availability: clusterpb.NodeSpec_AVAILABILITY_DRAIN,
		InUse: []netip.Prefix{netip.MustParsePrefix("10.128.0.0/16")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if id := f.Credentials.Identity; id.NodeID != f.Node.GetId() || id.ClusterID != f.Cluster.GetId() || id.Role != clusterpb.NodeRole_NODE_ROLE_MANAGER {
		t.Errorf("the first manager's certificate has identity %+v", id)
	}
	if got := f.Node; got.GetRaftAddr() != "192.0.2.1:2377" || got.GetSpec().GetAvailability() != clusterpb.NodeSpec_AVAILABILITY_DRAIN {
		t.Errorf("the first manager is %v", got)
	}
	if got := f.Network.GetSubnets(); len(got) != 2 || got[0] != "10.129.0.0/16" || !strings.HasPrefix(got[1], "fd") {
		t.Errorf("task subnets = %v, want 10.129.0.0/16 and an IPv6 ULA subnet", got)
	}
	if got := f.Cluster.GetDataPathPort(); got != 4789 {
		t.Errorf("data path port %d", got)
	}
	s := storetest.State(t, f.Changes()...)
	if n, ok := s.Network(network.Ingress); !ok || n.GetSpec().GetName() != "ingress" {
		t.Errorf("ingress network = %v, want one named ingress", n)
	}
	if now := storetest.Start(); !s.Cluster().GetCreatedAt().AsTime().Equal(now) || !s.Secrets().GetGossipKeysAt().AsTime().Equal(now) {
		t.Errorf("cluster created at %v and keys at %v, want the start time for both", s.Cluster().GetCreatedAt(), s.Secrets().GetGossipKeysAt())
	}
	if s := s.Secrets(); s.GetWorkerSecret() == s.GetManagerSecret() || len(s.GetRootCaKey()) == 0 || len(s.GetGossipKeys()) == 0 {
		t.Error("a secret is missing, or used twice")
	}
}

// TestBootstrapAvoidsHostNetworks checks that bootstrap avoids the host's networks and routes, except a route
// that covers the whole pool.
func TestBootstrapAvoidsHostNetworks(t *testing.T) {
	prefixes := func(list ...string) (all []netip.Prefix) {
		for _, p := range list {
			all = append(all, netip.MustParsePrefix(p))
		}
		return all
	}
	tests := map[string]struct {
		inUse, routed []netip.Prefix
		want          string // "" if rejected
	}{
		"nothing":                      {nil, nil, "10.128.0.0/16"},
		"host network":                 {prefixes("10.128.4.0/24"), nil, "10.129.0.0/16"},
		"host route":                   {prefixes("10.128.4.0/24"), prefixes("10.129.0.0/18"), "10.130.0.0/16"},
		"route covers the pool":        {prefixes("10.128.4.0/24"), prefixes("10.0.0.0/8"), "10.129.0.0/16"},
		"host network covers the pool": {prefixes("10.0.0.0/8"), nil, ""},
	}
	for name, tt := range tests {
		f, err := New(t.Context(), Request{InUse: tt.inUse, Routed: tt.routed})
		if rejected := errdefs.IsResourceExhausted(err); rejected != (tt.want == "") || err != nil && !rejected {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil && f.Network.GetSubnets()[0] != tt.want {
			t.Errorf("%s: %v, want %s", name, f.Network.GetSubnets(), tt.want)
		}
	}
}

// TestIngressSubnetSize checks that the ingress network gets a larger subnet than other networks and leaves space in
// the pool for those networks.
func TestIngressSubnetSize(t *testing.T) {
	tests := map[string]struct {
		pools        string
		bits         uint32
		want, others string // IPv4 ingress subnet, and the next network's subnet
	}{
		"the default":             {"", 0, "10.128.0.0/16", "10.129.0.0/24"},
		"a small pool":            {"10.9.0.0/16", 0, "10.9.0.0/17", "10.9.128.0/24"},
		"one subnet":              {"10.9.0.0/24", 0, "10.9.0.0/24", ""},
		"large subnets":           {"10.0.0.0/8", 12, "10.0.0.0/12", "10.16.0.0/12"},
		"first pool is too small": {"192.0.2.0/24 10.9.0.0/16", 26, "10.9.0.0/17", "10.9.128.0/26"},
		"both families":           {"10.9.0.0/16 fd00:9::/48", 0, "10.9.0.0/17 fd00:9::/64", "10.9.128.0/24"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			f, err := New(t.Context(), Request{AddrPools: strings.Fields(tt.pools), SubnetBits: tt.bits, InUse: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}})
			if err != nil {
				t.Fatal(err)
			}
			s := storetest.State(t, f.Changes()...)
			subnets := f.Network.GetSubnets()
			if got := strings.Join(subnets, " "); !strings.HasPrefix(got, tt.want) {
				t.Errorf("ingress subnets = %s, want %s", got, tt.want)
			}
			v4, v6 := spec.AddrPools(s.Cluster())
			if len(v4)+len(v6) != len(s.Cluster().GetAddrPools()) {
				t.Errorf("address pools = %v, want both IP families", s.Cluster().GetAddrPools())
			}
			taken := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix(subnets[0])}
			next, err := ipam.FreeSubnet(v4, taken, nil)
			if err != nil != (tt.others == "") || err == nil && next.String() != tt.others {
				t.Errorf("the next network is %s, %v; want %s", next, err, tt.others)
			}
		})
	}
}

func TestBootstrapRejectsInvalidRequest(t *testing.T) {
	tests := map[string]struct {
		request Request
		want    string
	}{
		"well-known port": {Request{DataPathPort: 80}, "--data-path-port 80: use 1024 to 49151"},
		"ephemeral port":  {Request{DataPathPort: 50000}, "--data-path-port 50000: use 1024 to 49151"},
		"invalid pool":    {Request{AddrPools: []string{"10.0.0.0"}}, `address pool "10.0.0.0": use a prefix`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := New(t.Context(), tt.request)
			if !errdefs.IsInvalidArgument(err) || !strings.HasPrefix(err.Error(), tt.want) {
				t.Errorf("error %v, want %s", err, tt.want)
			}
		})
	}
}

func TestTokensMatchTheirRoles(t *testing.T) {
	f, err := New(t.Context(), Request{ControlAddr: "192.0.2.1:2377"})
	if err != nil {
		t.Fatal(err)
	}
	worker, manager, err := Tokens(f.Cluster.GetRootCa(), f.Cluster)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasSuffix(worker, f.Cluster.GetWorkerSecret()) || !strings.HasSuffix(manager, f.Cluster.GetManagerSecret()) {
		t.Errorf("tokens %s and %s", worker, manager)
	}
}
