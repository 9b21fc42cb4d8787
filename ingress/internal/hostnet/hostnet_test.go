package hostnet

import (
	"net/netip"
	"strings"
	"testing"
)

func TestOverlaps(t *testing.T) {
	tasks := []netip.Prefix{netip.MustParsePrefix("10.128.0.0/16"), netip.MustParsePrefix("fd12::/64")}
	tests := map[string]struct {
		prefix           string
		own              bool
		conflicts, wider bool
	}{
		"disjoint network":              {"192.0.2.0/24", true, false, false},
		"narrower network":              {"10.128.3.0/24", true, true, false},
		"same network":                  {"10.128.0.0/16", true, true, false},
		"a wider network":               {"10.0.0.0/8", true, true, false},
		"narrower route":                {"10.128.3.7/32", false, true, false},
		"a wider route":                 {"10.0.0.0/8", false, false, true},
		"narrower IPv6 network":         {"fd12::/80", true, true, false},
		"zeroconf":                      {"169.254.0.0/16", true, false, false},
		"inside the tunnel range":       {"169.254.200.0/24", true, true, false},
		"IPv6 tunnel range":             {"fd6d:7573:7465:7200::/64", false, true, false},
		"cloud metadata address":        {"169.254.169.254/32", false, false, false},
		"second cloud metadata address": {"169.254.170.2/32", false, false, false},
	}
	for name, tt := range tests {
		hostNets := []Network{{Prefix: netip.MustParsePrefix(tt.prefix), Device: "eth0", Own: tt.own}}
		conflicts, wider := Overlaps(tasks, hostNets)
		if (conflicts != nil) != tt.conflicts || (wider != nil) != tt.wider {
			t.Errorf("%s: %v, %v", name, conflicts, wider)
		}
		if conflicts != nil && !strings.Contains(conflicts.Error(), tt.prefix+" (eth0)") {
			t.Errorf("%s: %v does not name the conflicting prefix", name, conflicts)
		}
	}
}
