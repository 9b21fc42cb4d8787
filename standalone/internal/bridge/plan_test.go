package bridge

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func newRegistry(dir string) *registry {
	return &registry{dir: dir, pools: defaultPools(), byID: make(map[string]*network)}
}

func planned(t *testing.T, r *registry, s *spec) *network {
	t.Helper()
	n, err := r.plan(id.NewStandalone(), s, nil)
	if err == nil {
		err = r.put(n)
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestPlanNetwork(t *testing.T) {
	r := newRegistry(t.TempDir())
	planned(t, r, defaultSpec())
	foreign := []claim{
		{prefix: netip.MustParsePrefix("172.18.5.0/24"), owner: "eth0"},
		{prefix: netip.MustParsePrefix("172.19.0.0/16"), owner: "vpn0", routed: true},
	}
	one := func(s *standalonepb.Subnet) *spec { return &spec{Subnets: []*standalonepb.Subnet{s}} }
	option := func(key, value string) *spec { return &spec{Options: map[string]string{key: value}} }
	for want, s := range map[string]*spec{
		"gateways 172.20.0.1":           {},
		"gateways 172.19.3.1":           {Subnets: subnets("172.19.3.0/24")},
		"gateways 10.1.0.1 fd01::1":     {Subnets: subnets("fd01::/64", "10.1.0.0/24"), Ipv6: true},
		"gateways fd01::1":              {Subnets: subnets("fd01::/64"), Ipv6: true, Ipv4: new(false)},
		"gateways 10.1.5.0":             one(&standalonepb.Subnet{Subnet: "10.1.0.0/16", Range: "10.1.5.0/24"}),
		"172.17.0.0/16 of network brid": {Subnets: subnets("172.17.9.0/24")},
		"172.18.5.0/24 of eth0":         {Subnets: subnets("172.18.0.0/16")},
		"it should be 10.1.0.0/24":      {Subnets: subnets("10.1.0.5/24")},
		"use CIDR notation":             {Subnets: subnets("10.1.0.0")},
		"use unicast addresses":         {Subnets: subnets("127.0.0.0/8")},
		"a prefix of at most /30":       {Subnets: subnets("10.1.0.0/32")},
		"multiple subnets":              {Subnets: subnets("10.1.0.0/24", "10.2.0.0/24")},
		"IPv4 or IPv6 must be enabled":  {Ipv4: new(false)},
		"invalid gateway":               one(&standalonepb.Subnet{Subnet: "10.1.0.0/24", Gateway: "10.1.0.255"}),
		"invalid ip-range":              one(&standalonepb.Subnet{Subnet: "10.1.0.0/24", Range: "10.1.0.0/16"}),
		"invalid auxiliary address":     one(&standalonepb.Subnet{Subnet: "10.1.0.0/24", Reserved: map[string]string{"a": "10.2.0.1"}}),
		"a number from 68":              option(optionMTU, "1"),
		"isolated is not supported":     option("com.docker.network.bridge.gateway_mode_ipv4", "isolated"),
		"true is not supported":         option("com.docker.network.bridge.inhibit_ipv4", "true"),
		"true or false":                 option(optionICC, "maybe"),
		"use an IP address":             option(optionHostIP, "eth0"),
		"does not start with mt":        option(optionDevice, "mt0"),
		"already uses the bridge name":  option(optionDevice, defaultDevice),
	} {
		s.Name = "my.net 1"
		got := "gateways"
		if n, err := r.plan(id.NewStandalone(), s, foreign); err != nil {
			got = err.Error()
		} else {
			for _, subnet := range n.record.GetSubnets() {
				got += " " + subnet.GetGateway()
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %q", s, got, want)
		}
	}
}

func TestPools(t *testing.T) {
	pool, err := ParsePool("base=10.9.0.0/23,size=24")
	if err != nil {
		t.Fatal(err)
	}
	var taken []netip.Prefix
	for _, want := range []string{"10.9.0.0/24", "10.9.1.0/24"} {
		got, err := freeSubnet([]Pool{pool}, taken)
		if taken = append(taken, got); err != nil || got.String() != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
	if _, err := freeSubnet([]Pool{pool}, taken); !errdefs.IsResourceExhausted(err) {
		t.Errorf("a full pool gave %v", err)
	}
	for _, text := range []string{"", "base=10.9.0.0/16", "base=10.9.0.1/16,size=24", "base=fd00::/8,size=24", "base=10.9.0.0/16,size=31"} {
		if _, err := ParsePool(text); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q gave %v", text, err)
		}
	}
}

func TestAllocateAddresses(t *testing.T) {
	n := planned(t, newRegistry(t.TempDir()), &spec{Name: "n", Subnets: []*standalonepb.Subnet{
		{Subnet: "10.1.0.0/24", Range: "10.1.0.252/30", Gateway: "10.1.0.1", Reserved: map[string]string{"router": "10.1.0.253"}},
	}})
	used := make(map[netip.Addr]bool)
	for _, step := range []struct{ static, want string }{
		{"", "10.1.0.252/24"},
		{"10.1.0.9", "10.1.0.9/24"},
		{"10.1.0.9", "already in use"},
		{"10.1.0.1", "already in use"},
		{"10.1.0.253", "already in use"},
		{"10.2.0.9", "no configured subnet"},
		{"", "10.1.0.254/24"},
		{"", "no available addresses"},
	} {
		var e *endpoint
		r, err := parseRequest(n, &standalonepb.EndpointSpec{Addresses: strings.Fields(step.static)})
		if err == nil {
			e, err = newEndpoint(r, used)
		}
		if err == nil {
			used[e.addr(false)] = true
		}
		if err == nil && e.addrs[0].String() != step.want || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("%q: got %s, %v, want %s", step.static, e.addr(false), err, step.want)
		}
	}
}

func TestRegistrySurvivesRestartAndDamage(t *testing.T) {
	dir := t.TempDir()
	r := newRegistry(dir)
	kept, removed := planned(t, r, &spec{Name: "kept", Ipv6: true}), planned(t, r, &spec{Name: "removed"})
	if err := r.remove(removed); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "damaged.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	r = newRegistry(dir)
	if err := r.load(slog.New(slog.DiscardHandler)); err != nil || len(r.byID) != 1 {
		t.Fatalf("loaded %d networks: %v", len(r.byID), err)
	}
	for _, ref := range []string{"kept", kept.id, kept.id[:5]} {
		if n, err := r.find(ref); err != nil || !proto.Equal(n.record, kept.record) {
			t.Errorf("%s: got %v, %v", ref, n, err)
		}
	}
	if _, err := r.find(""); !errdefs.IsNotFound(err) {
		t.Errorf("an empty reference gave %v", err)
	}
}
