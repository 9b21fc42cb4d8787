package integration_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// runWithInput is like run, but takes input and matches the output against a regular expression. It
// returns stdout.
func (o operator) runWithInput(node, input, line string, status int, want string) string {
	o.T().Helper()
	r := o.Nodes[node].MusterWith(o.T().Context(), input, strings.Fields(line)...)
	if r.Status != status || !regexp.MustCompile(want).MatchString(r.Out+r.Err) {
		o.T().Fatalf("%s on %s: %+v\nwant status %d and %s", line, node, r, status, want)
	}
	return r.Out
}

// retry runs a command on m1 each second until it succeeds without a warning.
func (o operator) retry(line string) {
	o.T().Helper()
	for start := time.Now(); ; time.Sleep(time.Second) {
		r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields(line)...)
		if r.Status == 0 && r.Err == "" {
			return
		}
		if time.Since(start) > time.Minute {
			o.T().Fatalf("%s: %+v", line, r)
		}
	}
}

// restartAndExpectState crashes and restarts a daemon, and checks its state afterward.
func (o operator) restartAndExpectState(node, state string) {
	o.T().Helper()
	o.Crash(o.Nodes[node])
	o.Restart(o.Nodes[node])
	o.runWithInput(node, "", "info", 0, "Swarm: "+state)
}

func TestAutolock(t *testing.T) {
	cfg := cluster.Config{Managers: 3, Workers: 1, Spec: &clusterpb.ClusterSpec{Autolock: true}}
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		o := operator{c}
		first := o.runWithInput("m1", "", "swarm unlock-key -q", 0, `^SWMKEY-1-\S{43}\n$`)
		o.runWithInput("w1", "", "swarm unlock-key", 1, "is a worker")
		o.restartAndExpectState("w1", "active")

		// After a restart, a manager that joined the cluster is locked too. It rejects every command with a one-line
		// error.
		o.restartAndExpectState("m3", "locked")
		for _, line := range []string{"node ls", "image ls", "swarm init", "swarm init --force-new-cluster", "swarm leave", "swarm unlock-key"} {
			o.runWithInput("m3", "", line, 1, `^muster: .*this manager is locked: run "muster swarm unlock".*\n$`)
		}

		// m3 misses a key rotation. Its next unlock needs the old key, and later unlocks need the new key.
		second := o.runWithInput("m1", "", "swarm unlock-key -q --rotate", 0, "not confirmed by m3\\.")
		o.runWithInput("m3", second, "swarm unlock", 2, "invalid key: .* current when it last ran")
		o.runWithInput("m3", first, "swarm unlock", 0, "^$")
		o.retry("swarm unlock-key")
		for _, m := range []string{"m1", "m2", "m3"} {
			o.restartAndExpectState(m, "locked")
		}
		for _, m := range []string{"m1", "m2", "m3"} { // m1 is unlocked before there is a quorum
			o.runWithInput(m, first, "swarm unlock", 2, "invalid key")
			o.runWithInput(m, second, "swarm unlock", 0, "^$")
		}
		o.retry("swarm health")

		// Only managers are locked, so promotion and demotion change whether a node locks.
		o.runWithInput("m1", "", "node promote w1", 0, "")
		o.restartAndExpectState("w1", "locked")
		o.runWithInput("w1", second, "swarm unlock", 0, "^$")
		o.retry("swarm health")
		o.restartAndExpectState("m3", "locked")
		o.runWithInput("m1", "", "node demote m3", 0, "")
		o.runWithInput("m3", second, "swarm unlock", 0, "^$")
		o.awaitVoters("m1", "m2", "w1")
		o.restartAndExpectState("m3", "active")

		o.restartAndExpectState("w1", "locked")
		if err := c.Nodes["w1"].Leave(ctx, true); err != nil {
			t.Fatal(err)
		}
		o.restartAndExpectState("w1", "inactive")
		o.runWithInput("m1", "", "swarm update --autolock=false", 0, "settings updated")
		o.restartAndExpectState("m2", "active")
		o.runWithInput("m1", "", "swarm unlock-key", 1, "no unlock key is set")
	})
}

// corrupt makes a manager's copy of the state differ in the label of a service.
func (o operator) corrupt(n *cluster.Node) {
	o.CreateService("web", 0, func(s *clusterpb.ServiceSpec) { s.Labels = map[string]string{"copy": "genuine"} })
	time.Sleep(time.Second)
	o.StopGracefully(n)
	cluster.CorruptLog(n, "genuine", "corrupt")
	o.Restart(n)
}

func TestDivergedLeaderHalts(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		o, odd := operator{c}, c.Nodes["m3"]
		o.corrupt(odd)
		o.retry("swarm leader transfer m3")
		c.Within(3*time.Minute, "m3 to halt", func() bool { return c.StateOn(odd) == nil })
		o.runWithInput("m3", "", "service ls", 1, `^muster: .*this manager has halted because .* differs from that of m1, m2 at log index \d+: run .*\n$`)
		o.restartAndExpectState("m3", "error")
		o.runWithInput("m1", "", "events --since 1h --until 0s", 0, "node diverged "+odd.ID[:8])
		o.runWithInput("m2", "", "service inspect web", 0, "genuine")

		// Follow the recovery steps in the error message.
		if err := odd.Leave(ctx, true); err != nil {
			t.Fatal(err)
		}
		o.runWithInput("m1", "", "node rm --force m3", 0, "")
		if err := odd.Join(ctx, &nodepb.JoinClusterRequest{Token: c.Tokens.Manager}); err != nil {
			t.Fatal(err)
		}
		o.restartAndExpectState("m3", "active")
		o.runWithInput("m3", "", "service inspect web", 0, "genuine")
	})
}

func TestDivergenceWithoutMajorityHaltsNoManager(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2}, func(_ context.Context, c *cluster.Cluster) {
		o := operator{c}
		time.Sleep(5 * time.Second)
		idle := c.State().Index
		if time.Sleep(95 * time.Second); c.State().Index != idle {
			t.Error("the state comparison wrote to the raft log of an idle cluster")
		}
		o.corrupt(c.Nodes["m2"])
		time.Sleep(140 * time.Second) // time for four state comparisons and a report of the difference
		o.runWithInput("m1", "", "node inspect m2", 0, "differs from that of m1")
		o.runWithInput("m2", "", "node inspect m1", 0, "differs from that of m2")
	})
}

// TestRotationsAndLongOutageWithAutolock runs with autolock and a log short enough to force snapshot
// installs. One manager is down while the unlock key and the root are rotated and a worker is
// promoted. Then all nodes are down for a year.
func TestRotationsAndLongOutageWithAutolock(t *testing.T) {
	cfg := cluster.Config{Managers: 3, Workers: 1, LogBytes: 4 << 10, KeepLogs: true, Spec: &clusterpb.ClusterSpec{Autolock: true}}
	cluster.Run(t, cfg, func(_ context.Context, c *cluster.Cluster) {
		o := operator{c}
		first := o.runWithInput("m1", "", "swarm unlock-key -q", 0, "")
		c.PowerOff(c.Nodes["m3"])
		o.runWithInput("m1", "", "swarm ca --rotate --detach", 0, "")
		o.runWithInput("m1", "", "node promote w1", 0, "")
		second := o.runWithInput("m1", "", "swarm unlock-key -q --rotate", 0, "not confirmed by m3\\.")
		o.runWithInput("m1", strings.Repeat("correct horse ", 2000), "secret create password -", 0, "")
		o.runWithInput("m1", "", "swarm leader transfer w1", 0, "")
		for _, n := range c.Nodes {
			c.PowerOff(n)
		}
		time.Sleep(366 * 24 * time.Hour)

		for name, key := range map[string]string{"m1": second, "m2": second, "m3": first, "w1": second} {
			o.restartAndExpectState(name, "locked")
			o.runWithInput(name, key, "swarm unlock", 0, "^$")
		}
		o.retry("swarm ca")
		o.retry("swarm unlock-key")
		o.retry("swarm health")
		o.runWithInput("m3", "", "secret ls --stale", 0, "password")
		o.restartAndExpectState("m3", "locked")
		o.runWithInput("m3", second, "swarm unlock", 0, "^$")
		o.retry("swarm health")

		keys := regexp.MustCompile(`PRIVATE KEY|SWMKEY|correct horse|` + c.State().Secrets().GetManagerSecret())
		for _, n := range c.Nodes {
			if log := strings.Join(n.Log.Take(), "\n"); keys.MatchString(log) {
				t.Errorf("%s has logged %q", n.Name, keys.FindString(log))
			}
		}
	})
}
