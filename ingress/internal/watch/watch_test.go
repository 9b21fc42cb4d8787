package watch

import (
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
)

// TestIrrelevantNotificationsAreIgnored checks that unrelated changes and the daemon's own changes do not
// trigger a check.
func TestIrrelevantNotificationsAreIgnored(t *testing.T) {
	generation := func(comm string) []byte {
		b, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_GEN_PROC_NAME, Data: append([]byte(comm), 0)}})
		if err != nil {
			t.Fatal(err)
		}
		return append([]byte{0, 0, 0, 0}, b...)
	}
	message := func(typ netlink.HeaderType, data ...byte) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: typ}, Data: data}
	}
	const newGeneration = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWGEN
	var w Watcher
	w.overlays.Store(&kernel.Links{reserved.Overlay: 7})
	route := func(m netlink.Message) bool { return w.isRelevantRoute(m) }
	rules := func(m netlink.Message) bool { return isForeignTransaction(m, "muster") }
	tests := map[string]struct {
		concerns func(netlink.Message) bool
		m        netlink.Message
		want     bool
	}{
		"third-party transaction":           {rules, message(newGeneration, generation("nft")...), true},
		"our transaction":                   {rules, message(newGeneration, generation("muster")...), false},
		"message inside a transaction":      {rules, message(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_DELTABLE), false},
		"our route deleted":                 {route, message(unix.RTM_DELROUTE, 2, 32, 0, 0, 254, reserved.RouteProtocol), true},
		"third-party route deleted":         {route, message(unix.RTM_DELROUTE, 2, 32, 0, 0, 254, unix.RTPROT_BOOT), false},
		"route added":                       {route, message(unix.RTM_NEWROUTE, 2, 32, 0, 0, 254, reserved.RouteProtocol), false},
		"our neighbor deleted":              {route, message(unix.RTM_DELNEIGH, 2, 0, 0, 0, 7, 0, 0, 0), true},
		"third-party neighbor deleted":      {route, message(unix.RTM_DELNEIGH, 2, 0, 0, 0, 8, 0, 0, 0), false},
		"truncated notification":            {route, message(unix.RTM_DELNEIGH, 2), false},
		"setting changed":                   {route, message(unix.RTM_NEWNETCONF), true},
		"address added":                     {route, message(unix.RTM_NEWADDR), false},
		"generation without a process name": {rules, message(newGeneration), false},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := tt.concerns(tt.m); got != tt.want {
				t.Errorf("concerns: %t, want %t", got, tt.want)
			}
		})
	}
}
