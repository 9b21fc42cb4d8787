package integration_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
)

// webhook records the bodies of the requests that it accepts.
type webhook struct {
	http.Server
	url    string
	broken atomic.Bool

	mu     sync.Mutex
	bodies []byte
}

func serveWebhook(c *cluster.Cluster, host string) *webhook {
	l, addr, err := cluster.Listen(c.Nodes[host], 8080)
	if err != nil {
		c.T().Fatal(err)
	}
	h := &webhook{url: "http://" + addr + "/hunter2"}
	h.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if h.broken.Load() || r.URL.Path != "/hunter2" {
			http.Error(w, r.URL.Path, http.StatusBadGateway)
			return
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		h.bodies = append(h.bodies, body...)
	})
	go func() { _ = h.Serve(l) }()
	return h
}

func (h *webhook) count(text string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Count(string(h.bodies), text)
}

func TestNotificationsOutlastTheLeaderAndAFailingReceiver(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Idle: 1, KeepLogs: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w1 := operator{c}, c.Nodes["m1"], c.Nodes["w1"]
		hook := serveWebhook(c, "i1")
		defer hook.Close()
		utf16 := "\xff\xfe" + strings.Join(strings.Split(hook.url+" \r\n\r\n", ""), "\x00") + "\x00"
		o.runWithInput("m1", utf16, "notify add ops --format slack --url-file -", 0, "ops")

		hook.broken.Store(true)
		c.Crash(w1)
		time.Sleep(time.Minute)
		o.runWithInput("m1", "", "notify ls", 0, `failing +2 +HTTP 502`)
		o.run(m1, "notify test ops", 1, "HTTP 502")
		o.run(m1, "swarm health", 0, "receiver-failing")
		o.runWithInput("m1", "", "findings --format {{.Remedy}}", 0, "notify test [a-z]")
		c.TransferLeadership(ctx)
		time.Sleep(time.Minute)
		hook.broken.Store(false)
		o.run(m1, "notify test ops", 0, "ops")
		c.Restart(w1)
		time.Sleep(time.Minute)
		if hook.count("ERROR node w1") != 1 || hook.count("ENDED node w1") != 1 || hook.count("ENDED") != 2 {
			c.T().Errorf("received %s", hook.bodies)
		}

		for _, line := range []string{"notify ls --format json", "audit --format json", "events --since 1h --until 0s", "info"} {
			if out := o.runWithInput("m1", "", line, 0, "."); strings.Contains(out, "hunter2") {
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
		o, m1 := operator{c}, c.Nodes["m1"]
		hook := serveWebhook(c, "i2")
		defer hook.Close()
		o.run(m1, "notify add watchdog --heartbeat 1m --url "+hook.url, 0, "watchdog")
		o.restore("i1", o.archive(), "--isolated", "an isolated copy")
		time.Sleep(150 * time.Second)
		c.Crash(m1)
		time.Sleep(150 * time.Second)
		if hook.count(`"type":"heartbeat"`) != 3 || hook.count(`"type"`) != 3 {
			c.T().Errorf("received %s", hook.bodies)
		}
		o.run(c.Nodes["i1"], "swarm leave --force", 0, "")
		c.Restart(m1)
	})
}
