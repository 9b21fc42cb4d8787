package access

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func TestAutolock(t *testing.T) {
	cfg := cluster.Config{Managers: 3, Workers: 1, Spec: &clusterpb.ClusterSpec{Autolock: true}}
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		first := o.RunWithInput("m1", "", "swarm unlock-key -q", 0, `^SWMKEY-1-\S{43}\n$`)
		o.RunWithInput("w1", "", "swarm unlock-key", 1, "is a worker")
		o.RestartAndExpectState("w1", "active")

		// After a restart, a manager that joined the cluster is locked too. It rejects every command with a one-line
		// error.
		o.RestartAndExpectState("m3", "locked")
		for _, line := range []string{"node ls", "image ls", "swarm init", "swarm init --force-new-cluster", "swarm leave", "swarm unlock-key"} {
			o.RunWithInput("m3", "", line, 1, `^muster: .*this manager is locked: run "muster swarm unlock".*\n$`)
		}

		// m3 misses a key rotation. Its next unlock needs the old key, and later unlocks need the new key.
		second := o.RunWithInput("m1", "", "swarm unlock-key -q --rotate", 0, "not confirmed by m3\\.")
		o.RunWithInput("m3", second, "swarm unlock", 2, "invalid key: .* current when it last ran")
		o.RunWithInput("m3", first, "swarm unlock", 0, "^$")
		o.Retry("swarm unlock-key")
		for _, m := range []string{"m1", "m2", "m3"} {
			o.RestartAndExpectState(m, "locked")
		}
		for _, m := range []string{"m1", "m2", "m3"} { // m1 is unlocked before there is a quorum
			o.RunWithInput(m, first, "swarm unlock", 2, "invalid key")
			o.RunWithInput(m, second, "swarm unlock", 0, "^$")
		}
		o.Retry("swarm health")

		// Only managers are locked, so promotion and demotion change whether a node locks.
		o.RunWithInput("m1", "", "node promote w1", 0, "")
		o.RestartAndExpectState("w1", "locked")
		o.RunWithInput("w1", second, "swarm unlock", 0, "^$")
		o.Retry("swarm health")
		o.RestartAndExpectState("m3", "locked")
		o.RunWithInput("m1", "", "node demote m3", 0, "")
		o.RunWithInput("m3", second, "swarm unlock", 0, "^$")
		o.AwaitVoters("m1", "m2", "w1")
		o.RestartAndExpectState("m3", "active")

		o.RestartAndExpectState("w1", "locked")
		if err := c.Nodes["w1"].Leave(ctx, true); err != nil {
			t.Fatal(err)
		}
		o.RestartAndExpectState("w1", "inactive")
		o.RunWithInput("m1", "", "swarm update --autolock=false", 0, "settings updated")
		o.RestartAndExpectState("m2", "active")
		o.RunWithInput("m1", "", "swarm unlock-key", 1, "no unlock key is set")
	})
}

func TestDivergedLeaderHalts(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		o, odd := scenario.Operator{Cluster: c}, c.Nodes["m3"]
		o.Corrupt(odd)
		o.Retry("swarm leader transfer m3")
		c.Within(3*time.Minute, "m3 to halt", func() bool { return c.StateOn(odd) == nil })
		o.RunWithInput("m3", "", "service ls", 1, `^muster: .*this manager has halted because .* differs from that of m1, m2 at log index \d+: run .*\n$`)
		o.RestartAndExpectState("m3", "error")
		o.RunWithInput("m1", "", "events --since 1h --until 0s", 0, "node diverged "+odd.ID[:8])
		o.RunWithInput("m2", "", "service inspect web", 0, "genuine")

		// Follow the recovery steps in the error message.
		if err := odd.Leave(ctx, true); err != nil {
			t.Fatal(err)
		}
		o.RunWithInput("m1", "", "node rm --force m3", 0, "")
		if err := odd.Join(ctx, &nodepb.JoinClusterRequest{Token: c.Tokens.Manager}); err != nil {
			t.Fatal(err)
		}
		o.RestartAndExpectState("m3", "active")
		o.RunWithInput("m3", "", "service inspect web", 0, "genuine")
	})
}

func TestDivergenceWithoutMajorityHaltsNoManager(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2}, func(_ context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		time.Sleep(5 * time.Second)
		idle := c.State().Index
		if time.Sleep(95 * time.Second); c.State().Index != idle {
			t.Error("the state comparison wrote to the raft log of an idle cluster")
		}
		o.Corrupt(c.Nodes["m2"])
		time.Sleep(140 * time.Second) // time for four state comparisons and a report of the difference
		o.RunWithInput("m1", "", "node inspect m2", 0, "differs from that of m1")
		o.RunWithInput("m2", "", "node inspect m1", 0, "differs from that of m2")
	})
}

// TestRotationsAndLongOutageWithAutolock runs with autolock and a log short enough to force snapshot
// installs. One manager is down while the unlock key and the root are rotated and a worker is
// promoted. Then all nodes are down for a year.
func TestRotationsAndLongOutageWithAutolock(t *testing.T) {
	cfg := cluster.Config{Managers: 3, Workers: 1, LogBytes: 4 << 10, KeepLogs: true, Spec: &clusterpb.ClusterSpec{Autolock: true}}
	cluster.Run(t, cfg, func(_ context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		first := o.RunWithInput("m1", "", "swarm unlock-key -q", 0, "")
		c.PowerOff(c.Nodes["m3"])
		o.RunWithInput("m1", "", "swarm ca --rotate --detach", 0, "")
		o.RunWithInput("m1", "", "node promote w1", 0, "")
		second := o.RunWithInput("m1", "", "swarm unlock-key -q --rotate", 0, "not confirmed by m3\\.")
		o.RunWithInput("m1", strings.Repeat("correct horse ", 2000), "secret create password -", 0, "")
		o.RunWithInput("m1", "", "swarm leader transfer w1", 0, "")
		for _, n := range c.Nodes {
			c.PowerOff(n)
		}
		time.Sleep(366 * 24 * time.Hour)

		for name, key := range map[string]string{"m1": second, "m2": second, "m3": first, "w1": second} {
			o.RestartAndExpectState(name, "locked")
			o.RunWithInput(name, key, "swarm unlock", 0, "^$")
		}
		o.Retry("swarm ca")
		o.Retry("swarm unlock-key")
		o.Retry("swarm health")
		o.RunWithInput("m3", "", "secret ls --stale", 0, "password")
		o.RestartAndExpectState("m3", "locked")
		o.RunWithInput("m3", second, "swarm unlock", 0, "^$")
		o.Retry("swarm health")

		keys := regexp.MustCompile(`PRIVATE KEY|SWMKEY|correct horse|` + c.State().Secrets().GetManagerSecret())
		for _, n := range c.Nodes {
			if log := strings.Join(n.Log.Take(), "\n"); keys.MatchString(log) {
				t.Errorf("%s has logged %q", n.Name, keys.FindString(log))
			}
		}
	})
}
