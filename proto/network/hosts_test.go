package network

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestHosts(t *testing.T) {
	part := func(subnet, of string, reserved ...string) *clusterpb.SubnetSpec {
		s := &clusterpb.SubnetSpec{Subnet: subnet, Range: of, Reserved: make(map[string]string)}
		for _, addr := range reserved {
			s.Reserved[addr] = "router"
		}
		return s
	}
	tests := map[string]struct {
		subnets []string
		specs   []*clusterpb.SubnetSpec
		count   int
		last    string // addresses of the highest host
	}{
		"IPv4":                            {[]string{"10.1.0.0/24"}, nil, 253, "[10.1.0.254]"},
		"IPv6":                            {[]string{"fd00::/64"}, nil, 1<<24 - 2, "[fd00::ff:ffff]"},
		"dual stack":                      {[]string{"10.1.0.0/16", "fd00::/64"}, nil, 65533, "[10.1.255.254 fd00::fffe]"},
		"dual stack, smaller IPv6 subnet": {[]string{"10.1.0.0/16", "fd00::/120"}, nil, 254, "[10.1.0.255 fd00::ff]"},
		"allocation range":                {[]string{"10.1.0.0/24", "fd00::/64"}, []*clusterpb.SubnetSpec{part("10.1.0.0/24", "10.1.0.64/26")}, 61, "[10.1.0.126 fd00::3e]"},
		"reserved": {
			[]string{"10.1.0.0/29", "fd00::/64"},
			[]*clusterpb.SubnetSpec{part("10.1.0.0/29", "", "10.1.0.6", "10.1.0.3", "10.1.0.1"), part("fd00::/64", "", "fd00::5", "fd00::3", "fd00::99")},
			2, "[10.1.0.4 fd00::4]",
		},
		"one host":       {[]string{"10.1.0.0/30"}, nil, 1, "[10.1.0.2]"},
		"no hosts":       {[]string{"10.1.0.0/31"}, nil, 0, "none"},
		"no subnet":      {nil, nil, 0, "none"},
		"invalid subnet": {[]string{"10.1.0.0"}, nil, 0, "none"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			h := HostsOf(&clusterpb.Network{Subnets: tt.subnets, Spec: &clusterpb.NetworkSpec{Subnets: tt.specs}})
			last := "none"
			for addrs := range h.Below(0) {
				last = fmt.Sprint(addrs)
				break
			}
			if h.Len() != tt.count || last != tt.last {
				t.Errorf("%d hosts to %s, want %d to %s", h.Len(), last, tt.count, tt.last)
			}
		})
	}
}

// TestHostsBelow checks that each host is yielded once, in descending order with wraparound.
func TestHostsBelow(t *testing.T) {
	h := HostsOf(&clusterpb.Network{Subnets: []string{"10.1.0.0/29"}})
	for n, want := range map[uint32]string{
		0: "6 5 4 3 2 ", 4: "3 2 6 5 4 ", 2: "6 5 4 3 2 ", 3: "2 6 5 4 3 ", 99: "6 5 4 3 2 ",
	} {
		got := ""
		for addrs := range h.Below(n) {
			got += fmt.Sprint(addrs[0].As4()[3]) + " "
		}
		if got != want {
			t.Errorf("below %d: %s, want %s", n, got, want)
		}
	}
}

func TestHostNumbers(t *testing.T) {
	h := HostsOf(&clusterpb.Network{Subnets: []string{"10.1.0.0/16", "fd00:0:0:1::/64"}})
	for addr, want := range map[string]uint32{
		"10.1.1.2": 258, "fd00:0:0:1::102": 258, "10.1.255.254": 65534,
		"10.1.0.1": 0, "10.1.255.255": 0, "10.2.0.2": 0, "fd00:0:0:1:1::2": 0, "fd00:0:0:1::1:0:2": 0, "fd00::2": 0,
	} {
		n, ok := h.Number(netip.MustParseAddr(addr))
		if ok != (want != 0) || ok && (n != want || !slices.Contains(h.At(n), netip.MustParseAddr(addr))) {
			t.Errorf("%s is %d, %t; want %d", addr, n, ok, want)
		}
	}
}
