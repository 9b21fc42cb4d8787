package findings

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

func TestNotificationsOutlastTheLeaderAndAFailingReceiver(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Idle: 1, KeepLogs: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		utf16 := "\xff\xfe" + strings.Join(strings.Split(hook.URL+" \r\n\r\n", ""), "\x00") + "\x00"
		o.RunWithInput("m1", utf16, "notify add ops --format slack --url-file -", 0, "ops")

		hook.Broken.Store(true)
		c.Crash(w1)
		time.Sleep(time.Minute)
		o.RunWithInput("m1", "", "notify ls", 0, `failing +2 +HTTP 502`)
		o.Run(m1, "notify test ops", 1, "HTTP 502")
		o.Run(m1, "swarm health", 0, "receiver-failing")
		o.RunWithInput("m1", "", "findings --format {{.Remedy}}", 0, "notify test [a-z]")
		c.TransferLeadership(ctx)
		time.Sleep(time.Minute)
		hook.Broken.Store(false)
		o.Run(m1, "notify test ops", 0, "ops")
		c.Restart(w1)
		time.Sleep(time.Minute)
		if hook.Count("ERROR node w1") != 1 || hook.Count("ENDED node w1") != 1 || hook.Count("ENDED") != 2 {
			c.T().Errorf("received %s", hook.Bodies)
		}

		for _, line := range []string{"notify ls --format json", "audit --format json", "events --since 1h --until 0s", "info"} {
			if out := o.RunWithInput("m1", "", line, 0, "."); strings.Contains(out, "hunter2") {
				c.T().Errorf("%s shows the URL: %s", line, out)
			}
		}
		for name, n := range c.Nodes {
			if strings.Contains(strings.Join(n.Log.Take(), "\n"), "hunter2") {
				c.T().Errorf("%s logged the URL", name)
			}
		}
	})
}

func TestHeartbeatsStopWithTheClusterDespiteAnIsolatedCopy(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 2}, func(_ context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		hook := scenario.ServeWebhook(c, "i2")
		defer hook.Close()
		o.Run(m1, "notify add watchdog --heartbeat 1m --url "+hook.URL, 0, "watchdog")
		o.Restore("i1", o.Archive(), "--isolated", "an isolated copy")
		time.Sleep(150 * time.Second)
		c.Crash(m1)
		time.Sleep(150 * time.Second)
		if hook.Count(`"type":"heartbeat"`) != 3 || hook.Count(`"type"`) != 3 {
			c.T().Errorf("received %s", hook.Bodies)
		}
		o.Run(c.Nodes["i1"], "swarm leave --force", 0, "")
		c.Restart(m1)
	})
}

// The backup records the finding as sent, but the receiver has got its end since.
func TestRestoredClusterRepeatsOpenFindings(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.WorkDir = c.T().TempDir()
		o, w1, w2 := scenario.Operator{Cluster: c}, c.Nodes["w1"], c.Nodes["w2"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		expect := func(message string, want int) {
			c.T().Helper()
			if got := hook.Count(message); got != want {
				c.T().Errorf("received %q %d times, want %d: %s", message, got, want, hook.Text())
			}
		}
		scenario.RunOnM1(ctx, c, "notify add ops --format slack --url "+hook.URL, "swarm backup keygen key")
		c.Crash(w1)
		c.Crash(w2)
		time.Sleep(time.Minute)
		scenario.RunOnM1(ctx, c, "swarm backup -R key.pub cluster.age")
		c.Restart(w1)
		time.Sleep(time.Minute)
		expect("ENDED node w1", 1)

		c.PowerOff(c.Nodes["m1"])
		c.Crash(w1)
		o.RunWithInput("i2", "", "swarm restore --yes -i key cluster.age", 0, "")
		c.Restart(w2)
		time.Sleep(5 * time.Minute)
		expect("ERROR node w1", 2)
		expect("ENDED node w1", 1)
		expect("ENDED node w2", 1)
	})
}
