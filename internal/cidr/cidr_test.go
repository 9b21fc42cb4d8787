package cidr

import (
	"net/netip"
	"testing"
)

func TestLast(t *testing.T) {
	for prefix, want := range map[string]string{
		"10.88.0.0/16":  "10.88.255.255",
		"10.0.0.128/25": "10.0.0.255",
		"10.0.0.6/31":   "10.0.0.7",
		"0.0.0.0/0":     "255.255.255.255",
		"fd88::/64":     "fd88::ffff:ffff:ffff:ffff",
	} {
		if got := Last(netip.MustParsePrefix(prefix)).String(); got != want {
			t.Errorf("Last(%s) = %s, want %s", prefix, got, want)
		}
	}
}
