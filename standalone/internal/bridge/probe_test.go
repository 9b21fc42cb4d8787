package bridge

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/muster/muster/ingress"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// TestFirewallIsDiagnosed drops forwarded packets as ufw does, and runs the commands that the finding suggests.
func TestFirewallIsDiagnosed(t *testing.T) {
	inLab(t, func(l *lab) {
		diagnose := func(want string) (commands []string) {
			l.Helper()
			got, ok := errors.AsType[*ingress.Finding](l.m.Prober.Obstructed())
			if !ok || !strings.Contains(got.Text, want) {
				l.Fatalf("findings: %v, want %q", got, want)
			}
			return got.Commands
		}
		l.run(onHost, "nft add table inet host", "nft add chain inet host fw { type filter hook forward priority 0; policy drop; }",
			"nft add rule inet host fw meta l4proto icmp accept")
		diagnose("from clients to bridge networks, from bridge networks to external hosts")
		l.create(&standalonepb.BridgeSpec{Name: "named", Options: map[string]string{optionDevice: "br-named"}, Ipv6: true})
		web := l.start(container("web", nil, "named"))
		commands := diagnose("from clients to br-named, from br-named to external hosts (TCP and UDP over IPv4 and IPv6)")
		if l.m.Prober.Obstructed() == nil {
			l.Error("the periodic check finds nothing")
		}
		if out, err := exec.Command("sh", "-ec", strings.Join(commands, "\n")).CombinedOutput(); err != nil {
			l.Fatalf("%s: %v\n%s", commands, err, out)
		}
		l.serve(l.peer, ":80", "peer")
		l.expect(call{"after the commands", netnsOf(web), "tcp", peerAddr + ":80", "peer " + hostAddr})
		if err := l.m.Prober.Obstructed(); err != nil {
			l.Errorf("after %s: %v", commands, err)
		}
	})
}
