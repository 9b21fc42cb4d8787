package tasknet

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
)

func TestRoutes(t *testing.T) {
	in := func(network string, addrs ...string) desired.Attachment {
		a := desired.Attachment{Network: network}
		for _, s := range addrs {
			a.Addrs = append(a.Addrs, addr(s))
		}
		return a
	}
	tests := map[string]struct {
		attachments []desired.Attachment
		want        string
	}{
		"nowhere":                       {nil, ""},
		"ingress network only":          {[]desired.Attachment{in("ingress", "10.88.0.9", "fd88::9")}, "0.0.0.0/0 from 10.88.0.9, ::/0 from fd88::9"},
		"ingress network without an ID": {[]desired.Attachment{in("", "10.88.0.9")}, "0.0.0.0/0 from 10.88.0.9"},
		"one user network":              {[]desired.Attachment{in("ingress", "10.88.0.9"), in("front", "10.1.0.9")}, "0.0.0.0/0 from 10.88.0.9, 10.1.0.0/24 from 10.1.0.9"},
		"IPv6 only in the user network": {[]desired.Attachment{in("ingress", "10.88.0.9"), in("front", "fd01::9")}, "0.0.0.0/0 from 10.88.0.9, ::/0 from fd01::9, fd01::/64 from fd01::9"},
		"unknown network":               {[]desired.Attachment{in("ingress", "10.88.0.9"), in("side", "10.3.0.9")}, "this node has not received network side: unavailable"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			list, err := Routes(desired.Task{Attachments: tt.attachments}, desiredtest.LabNetworks())
			var lines []string
			for _, w := range list {
				lines = append(lines, fmt.Sprintf("%s from %s", w.dst, w.src))
			}
			got := strings.Join(lines, ", ")
			if err != nil {
				got = err.Error()
			}
			if got != tt.want || errdefs.IsUnavailable(err) != (err != nil) {
				t.Errorf("%q, %v, want %q", got, err, tt.want)
			}
		})
	}
}

// TestDefaultRouteUsesIngressMTU checks that a task's replies to clients use the ingress network's MTU.
func TestDefaultRouteUsesIngressMTU(t *testing.T) {
	networks := desiredtest.LabNetworks()
	networks[0].ID, networks[0].MTU = "ingress", 1300
	list, err := Routes(desired.Task{Attachments: []desired.Attachment{{Network: "ingress", Addrs: []netip.Addr{addr("10.88.0.9")}}, {Network: "front", Addrs: []netip.Addr{addr("10.1.0.9")}}}}, networks)
	if err != nil || len(list) != 2 || list[0].mtu != 1300 || list[1].mtu != 0 {
		t.Errorf("Routes = %+v, %v; want MTU 1300 to clients and the default MTU otherwise", list, err)
	}
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }
