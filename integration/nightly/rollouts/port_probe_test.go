package rollouts

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestPortProbe checks that tasks and clients do not notice the probes of another node, and that these probes find a
// port that is closed only on the uplink.
func TestPortProbe(t *testing.T) {
	t.Parallel()
	f := fleet.Start(t, 2, 1)
	manager, probed := f.Nodes[0], f.Nodes[1]
	f.Load(pack.Busybox("busybox:latest"), f.Nodes...)
	sh := func(script string) {
		t.Helper()
		if err := story.RunOn(t.Context(), probed, script); err != nil {
			t.Fatal(err)
		}
	}
	sh(`nft 'table inet fw { chain c { type filter hook prerouting priority -300; iifname eth0 tcp sport 4789 tcp flags syn counter; }; }'`)
	manager.MustMuster("service", "create", "--quiet", "--name", "counter", "--replicas", "2", "--publish", "8111:80", "--stop-signal", "KILL",
		"--update-monitor", "0s", "busybox", "nc", "-ll", "-p", "80", "-e", "sh", "-c", "echo >>/accepted; wc -l </accepted")

	// The first probes are skipped, because the node's own test of a new port takes a turn of the round robin.
	var counts []string
	for _, probes := range []string{"3", "4"} {
		f.Eventually("probe "+probes, 90*time.Second, func() error {
			return story.RunOn(t.Context(), probed, "nft list table inet fw | grep -q 'packets "+probes+" '")
		})
		conn, err := f.Clients[0].Dial(t.Context(), "tcp", probed.Addr.String()+":8111")
		if err != nil {
			t.Fatal(err)
		}
		count, _ := io.ReadAll(conn)
		conn.Close()
		counts = append(counts, strings.TrimSpace(string(count)))
	}
	if got := strings.Join(counts, " "); got != "1 1" {
		t.Errorf("the tasks have accepted %q connections, want 1 1", got)
	}

	awaitFindings := func(want string) {
		t.Helper()
		f.Eventually(fmt.Sprintf("the findings %q", want), 90*time.Second, func() error {
			if got := strings.TrimSpace(manager.MustMuster("findings", "--format", "{{.Code}} {{.Subject}}")); got != want {
				return fmt.Errorf("got %q", got)
			}
			return nil
		})
	}
	awaitFindings("")
	sh("nft add rule inet fw c iifname eth0 tcp dport 8111 drop")
	awaitFindings("port-unreachable " + probed.Name)
	sh("nft delete table inet fw")
	awaitFindings("")
}
