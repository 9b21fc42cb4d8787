package probe

import (
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
)

func TestEndpoints(t *testing.T) {
	served := []desired.Listener{{Protocol: unix.IPPROTO_TCP, Port: 80}}
	for name, tt := range map[string]struct {
		ports    []desired.Listener
		answered int
		err      error
		found    bool
	}{
		"a served port":               {served, 0, os.ErrDeadlineExceeded, true},
		"the host's firewall":         {served, 0, unix.EPERM, false},
		"the task's firewall":         {nil, 1, os.ErrDeadlineExceeded, false},
		"a task that used to respond": {nil, 2, os.ErrDeadlineExceeded, true},
	} {
		var e Endpoints
		tasks := []desired.Task{{ID: "t", Ports: tt.ports, Attachments: []desired.Attachment{{Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}}}}
		round := func(result error) error { return e.check(tasks, func(netip.AddrPort) error { return result }) }
		for range tt.answered {
			_ = round(nil)
		}
		for i := 1; i <= failedRounds; i++ {
			if err := round(tt.err); (err != nil) != (tt.found && i == failedRounds) {
				t.Errorf("%s: round %d: %v", name, i, err)
			}
		}
		if err := round(nil); err != nil {
			t.Errorf("%s: after a response: %v", name, err)
		}
	}
}
