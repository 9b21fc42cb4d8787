package plan

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestNATAddr(t *testing.T) {
	for name, tt := range map[string]struct{ source, control, data, want string }{
		"direct":                  {"10.0.0.1:999", "10.0.0.1:2377", "10.0.0.1", ""},
		"second interface":        {"10.9.0.1:999", "10.9.0.1:2377", "10.0.0.1", ""},
		"temporary IPv6 address":  {"[2001:db8::1]:999", "10.0.0.1:2377", "10.0.0.1", ""},
		"masqueraded":             {"203.0.113.1:999", "10.0.0.1:2377", "10.0.0.1", "203.0.113.1"},
		"translated leader":       {"127.0.0.1:999", "203.0.113.1:2377", "10.0.0.1", "203.0.113.1"},
		"public data path":        {"203.0.113.1:999", "203.0.113.1:2377", "203.0.113.1", ""},
		"control through the VPN": {"10.0.0.1:999", "240.109.0.2:2377", "10.0.0.1", ""},
	} {
		n := &clusterpb.Node{
			Status:      &clusterpb.NodeStatus{Addr: tt.source},
			Description: &clusterpb.NodeDescription{ControlAddr: tt.control, DataAddr: tt.data, Addresses: []string{"10.9.0.1"}},
		}
		if got := natAddrOf(n); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
