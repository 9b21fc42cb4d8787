package provision

import (
	"net/netip"
	"testing"

	"github.com/muster/muster/daemon/address"
)

func TestDaemonOffersItsAddresses(t *testing.T) {
	host := address.Host{Interfaces: map[string][]netip.Addr{
		"eth0":    {netip.MustParseAddr("203.0.113.10"), netip.MustParseAddr("10.19.0.6")},
		"docker0": {netip.MustParseAddr("172.17.0.1")},
	}}
	_, rejection := host.Resolve("", "", "")
	for login, want := range map[string]bool{"203.0.113.10": true, "10.19.0.6": true, "203.0.113.1": false, "172.17.0.1": false, "": false} {
		if got := offersAddress(rejection, login); got != want {
			t.Errorf("%q in %v: got %t", login, rejection, got)
		}
	}
}
