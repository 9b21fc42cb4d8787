package network

import (
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestTrace checks that "network trace" reports the cause of a failure from the kernel state of two
// nodes.
func TestTrace(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	first, second := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	first.MustMuster("network", "create", "back")
	first.MustMuster("network", "create", "--internal", "vault")
	for name, s := range map[string]struct {
		node, network, command string
	}{
		"web":  {first.Name, "back", "sleep 1000000"},
		"db":   {second.Name, "back", "httpd -p 6379; httpd -p 127.0.0.1:6380; exec sleep 1000000"},
		"keys": {second.Name, "vault", "sleep 1000000"},
	} {
		first.MustMuster("service", "create", "-q", "--name", name, "--network", s.network, "--constraint", "node.hostname=="+s.node,
			"--stop-grace-period", "1s", "busybox:latest", "sh", "-c", s.command)
	}
	// expect runs the command and checks its exit status and last line of output.
	expect := func(status int, last string, args ...string) {
		t.Helper()
		r := first.Muster(append([]string{"network", "trace"}, args...)...)
		lines := strings.Split(strings.TrimSpace(r.Stdout+r.Stderr), "\n")
		if r.Exit != status || !strings.Contains(lines[len(lines)-1], last) {
			t.Errorf("%v: exit status %d, want %d and %q in the last line:\n%s%s", args, r.Exit, status, last, r.Stdout, r.Stderr)
		}
	}
	expect(0, ":6379/tcp: connected", "web", "db:6379")
	expect(1, "db.1 on node2 does not listen on port 6379/udp", "web", "db:6379/udp")
	expect(1, "db.1 on node2 does not listen on port 6381/tcp", "web", "db:6381")
	expect(1, "listens on port 6380/tcp on loopback only, at 127.0.0.1", "web", "tasks.db:6380")
	expect(1, "keys and db have no network in common", "keys", "db:6379")
	expect(1, "web.1 is not in network vault", "web", story.Addresses(c, "keys")[0]+":1")
	expect(1, "web.1 cannot look up nowhere: the upstream name servers", "web", "nowhere:80")
	expect(1, "keys.1 has no route out of the cluster", "keys", c.Clients[0].Addr.String()+":80")
	expect(1, "no service publishes port 2377/tcp", "web", first.Addr.String()+":2377")
	if _, err := second.Output(t.Context(), "nft", "table inet shut { chain in { type filter hook input priority -300; udp dport 4789 drop; }; }"); err != nil {
		t.Fatal(err)
	}
	expect(1, "does not respond through the tunnel", "web", "db:6379")
	if _, err := second.Output(t.Context(), "nft", "delete table inet shut"); err != nil {
		t.Fatal(err)
	}
	first.MustMuster("service", "scale", "-q", "db=0")
	expect(1, "service db has no task", "web", "db:6379")
}
