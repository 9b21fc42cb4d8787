package probe

import (
	"errors"
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
)

func TestEndpoints(t *testing.T) {
	local, remote := netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("10.0.0.2:80")
	at := func(a netip.AddrPort) []desired.Attachment {
		return []desired.Attachment{{Addrs: []netip.Addr{a.Addr()}}}
	}
	w := desired.Want{
		Tasks: []desired.Task{{ID: "t", Attachments: at(local)}}, Nodes: []desired.Node{{ID: "peer", Attachments: at(remote)}},
		Ports: []desired.Port{{Protocol: unix.IPPROTO_TCP, Published: 8080, Endpoints: []desired.Endpoint{{Addr4: local}, {Addr4: remote}}}},
	}
	for name, tt := range map[string]struct {
		to            netip.AddrPort
		err           error
		isDown, found bool
		peer          string
	}{
		"a local task":       {to: local, err: os.ErrDeadlineExceeded, found: true},
		"a remote task":      {to: remote, err: os.ErrDeadlineExceeded, found: true, peer: "peer"},
		"a closed tunnel":    {to: remote, err: os.ErrDeadlineExceeded, isDown: true},
		"a network policy":   {to: remote, err: unix.EHOSTUNREACH},
		"an output firewall": {to: local, err: unix.EPERM},
	} {
		var e Endpoints
		round := func(failure error) error {
			return e.check(new(w), func(string) bool { return tt.isDown }, func(to netip.AddrPort) error {
				if to == tt.to {
					return failure
				}
				return nil
			})
		}
		for i := 1; i <= failedRounds; i++ {
			f, found := errors.AsType[*Finding](round(tt.err))
			if found != (tt.found && i == failedRounds) || found && f.NodeID != tt.peer {
				t.Errorf("%s: round %d: %+v", name, i, f)
			}
		}
		if err := round(nil); err != nil {
			t.Errorf("%s: after a response: %v", name, err)
		}
	}
}
