package address

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress"
)

func TestResolveBehindNAT(t *testing.T) {
	private := netip.MustParseAddr("10.0.0.5")
	h := Host{
		Interfaces: map[string][]netip.Addr{"eth0": {private}, "eth1": {netip.MustParseAddr("10.1.0.5")}},
		Near:       []ingress.Nearby{{Prefix: netip.MustParsePrefix("10.0.0.0/24"), Own: true}},
		source: func(to netip.Addr) netip.Addr {
			if to.Is6() {
				return netip.Addr{}
			}
			return private
		},
	}
	for name, tt := range map[string]struct {
		advertise, listen, dataPath string
		want                        string // control and tunnel address, each advertised and local; empty if rejected
	}{
		"public advertise address": {"203.0.113.1", "", "", "203.0.113.1:2377 10.0.0.5:2377 203.0.113.1 10.0.0.5"},
		"public data path address": {"", "", "203.0.113.1", "203.0.113.1:2377 10.0.0.5:2377 203.0.113.1 10.0.0.5"},
		"private control port":     {"eth1", "", "203.0.113.1", "10.1.0.5:2377 10.1.0.5:2377 203.0.113.1 10.0.0.5"},
		"second interface":         {"203.0.113.1:5", "eth1:6", "", "203.0.113.1:5 10.1.0.5:6 203.0.113.1 10.1.0.5"},
		"private data path":        {"203.0.113.1", "", "eth0", "203.0.113.1:2377 203.0.113.1:2377 10.0.0.5 10.0.0.5"},
		"a neighbor's address":     {"10.0.0.6", "", "", ""},
		"no route":                 {"2001:db8::1", "", "", ""},
		"loopback":                 {"127.0.0.2", "", "", ""},
	} {
		s, err := h.Resolve(tt.advertise, tt.listen, tt.dataPath)
		got := fmt.Sprintf("%s %s %s %s", s.Advertise, s.DialAddr(s.Advertise.String()), s.AdvertisedDataPath(), s.DataPath)
		if errdefs.IsInvalidArgument(err) {
			got = ""
		}
		if got != tt.want {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, tt.want)
		}
	}
}
