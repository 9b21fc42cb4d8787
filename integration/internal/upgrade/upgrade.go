package upgrade

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
	"github.com/muster/muster/proto/format"
)

// AndRollBack upgrades three managers and a worker from a release while clients send requests. It then
// downgrades them, upgrades them again and finalizes the upgrade.
func AndRollBack(t *testing.T, release releases.Release) {
	t.Helper()
	current := filepath.Join(needs.Runtime(t, "muster"), "muster")
	previous := releases.Binary(t, release.Commit)
	c, traffic := ServeUnderLoad(t, previous, 1)
	first, writes := c.Nodes[0], 0
	all := []*fleet.Traffic{traffic}
	if release.Format >= format.Fourth { // an earlier proxy closes its connections when it is replaced
		all = append(all, routeUnderLoad(c))
	}
	// Each mix of versions has to accept a write, from the new client and from the released one.
	write := func() {
		t.Helper()
		for _, client := range []string{current, previous} {
			writes++
			n := c.Nodes[writes%3]
			if r, err := n.Run(n.Command(t.Context(), client, "-H", "unix://"+n.Socket(), "config", "create", fmt.Sprint("c", writes), filepath.Join(checkout.Dir(), "RELEASES"))); err != nil || r.Exit != 0 {
				t.Fatalf("%s on %s: %+v, %v", client, n.Name, r, err)
			}
		}
	}
	hasFormat := func(want uint32) {
		t.Helper()
		if out := first.MustMuster("swarm", "upgrade", "--finalize", "--dry-run"); !strings.Contains(out, fmt.Sprint("state format ", want)) {
			t.Fatalf("want state format %d:\n%s", want, out)
		}
	}

	awaitRelease := holdTask(t, c, release)
	c.Install(current, c.Nodes...)
	for _, n := range slices.Backward(c.Nodes[1:]) {
		t.Log(first.MustMuster("swarm", "upgrade", "--monitor", "0s", n.Name))
		write()
	}
	// A leader on the old version has nothing to finalize, and a leader on the new version rejects the command. The
	// leader may run either version here, so only log the result; hasFormat checks the format.
	t.Logf("finalize with mixed versions: %+v", first.Muster("swarm", "upgrade", "--finalize"))
	t.Log(first.MustMuster("swarm", "upgrade", "--monitor", "0s"))
	AwaitVersion(t, c, current, c.Nodes...)
	write()
	hasFormat(release.Format)
	awaitRelease()
	// The released binary must be able to read the tasks and revisions that the new leader writes.
	first.MustMuster("service", "update", "-q", "--env-add", "UPGRADED=1", "web")

	switchInPlace := func(program string) {
		t.Helper()
		c.Install(program, c.Nodes...)
		t.Log(first.MustMuster("swarm", "upgrade", "--monitor", "0s", "--no-drain"))
		AwaitVersion(t, c, program, c.Nodes...)
		write()
	}
	switchInPlace(previous)
	awaitRelease = holdTask(t, c, release) // without a drain, the new version takes over the held task itself
	switchInPlace(current)
	awaitRelease()

	first.MustMuster("swarm", "upgrade", "--finalize")
	hasFormat(format.Newest)
	c.Nodes[1].Stop()
	c.Nodes[1].Start()
	AwaitVersion(t, c, current, c.Nodes...)
	write()
	// The tasks that this update replaces have none of the fields of the new format.
	first.MustMuster("service", "update", "-q", "--env-add", "FINALIZED=1", "web")
	c.AwaitRunning("web", 2)
	for _, traffic := range all {
		traffic.None()
	}
	if kept := strings.Fields(first.MustMuster("config", "ls", "-q")); len(kept) != writes {
		t.Errorf("%d of %d configs are left", len(kept), writes)
	}

	if release.Format < format.Newest {
		old, token := c.Spare[0], strings.TrimSpace(first.MustMuster("swarm", "join-token", "-q", "manager"))
		old.Start()
		story.FailsWith(t, old.Muster("swarm", "join", "--token", token, "--advertise-addr", old.Addr.String(), first.Addr.String()),
			"the new manager reads only up to format")
		old.Stop()
	}
	c.Install(current, c.Spare...)
	first.MustMuster("service", "rm", "web")
	RunFirstExample(t, c)
	if release == releases.Newest(t) {
		updateFirstExample(c)
	}
}

// holdTask turns off the published debug port of a single replica. Release 0.5.0 then keeps the new task from all
// traffic, with no end. The returned function waits until the main port responds and the update is complete, and removes
// the service. Other releases hold no task, so nothing happens for them.
func holdTask(t *testing.T, c *fleet.Fleet, release releases.Release) (awaitRelease func()) {
	t.Helper()
	if release.Version != "0.5.0" {
		return func() {}
	}
	const server = `mkdir /www; echo "debug=$DEBUG" >/www/index.html; [ $DEBUG = 0 ] || httpd -p 5005 -h /www; exec httpd -f -p 80 -h /www`
	first := c.Nodes[0]
	url := "http://" + first.Addr.String() + ":8100/"
	c.Load(pack.Busybox("busybox:latest"), first)
	first.MustMuster("service", "create", "-q", "--name", "debugged", "-p", "8100:80", "-p", "5005:5005", "-e", "DEBUG=1",
		"--stop-grace-period", "0s", "--drain-timeout", "0s", "busybox:latest", "sh", "-c", server)
	// The timeout exceeds the 10 s for which any task waits for its listeners.
	if r := first.Muster("service", "update", "--timeout", "15s", "--env-add", "DEBUG=0", "debugged"); r.Exit != 5 {
		t.Fatalf("%+v, want the update to time out", r)
	}
	if body, err := c.Clients[0].Get(url); err == nil {
		t.Fatalf("the main port responds with %q, want the task to be held", body)
	}
	return func() {
		t.Helper()
		c.Eventually("the release of the held task", fleet.Converge, func() error {
			body, err := c.Clients[0].Get(url)
			state := first.Muster("service", "inspect", "--format", "{{.UpdateStatus.State}}", "debugged").Stdout
			if body != "debug=0" || state != "completed\n" {
				return errors.Join(err, fmt.Errorf("the response is %q, and the update is %q", body, state))
			}
			return nil
		})
		first.MustMuster("service", "rm", "debugged")
	}
}
