package access

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/releases"
)

// TestSingleUseJoinToken fails a join after the node has connected. A release that predates such tokens then joins
// with the same token.
func TestSingleUseJoinToken(t *testing.T) {
	t.Parallel()
	rack := nodes.New(t, 3)
	manager, blocked, older := rack.Nodes[0], rack.Nodes[1], rack.Nodes[2]
	rack.Install(releases.Binary(t, "3e329718"), older)
	l := story.JoinLab{Fleet: fleet.Of(rack, t), T: t, Manager: manager, Joiner: blocked}
	rack.Start()
	manager.MustMuster("swarm", "init", "--advertise-addr", manager.Addr.String())
	token := strings.TrimSpace(manager.MustMuster("swarm", "join-token", "create", "-q", "--once", "--label", "zone=a", "worker"))
	join := []string{"swarm", "join", "--token", token, netip.AddrPortFrom(manager.Addr, 2377).String()}
	expectOutput := func(want string, args ...string) {
		t.Helper()
		if got := strings.TrimSpace(manager.MustMuster(args...)); got != want {
			t.Errorf("%s: %q, want %q", args, got, want)
		}
	}

	l.Drop(blocked, "udp dport 4789")
	story.ExpectRejected(t, blocked, join, "--skip-path-check")
	expectOutput("single-use", "swarm", "join-token", "ls", "--format", "{{.Status}}")

	older.MustMuster(join...)
	expectOutput("used", "swarm", "join-token", "ls", "--format", "{{.Status}}")
	expectOutput("a", "node", "inspect", "--format", "{{.Spec.Labels.zone}}", older.Name)
	story.ExpectRejected(t, blocked, join, "already used")
}
