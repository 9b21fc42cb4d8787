package findings

import (
	"fmt"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestSamplesSurviveAPowerCut records a real container, volume and proxy, and reads them after their node has rebooted.
func TestSamplesSurviveAPowerCut(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	manager, worker := c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("service", "create", "-q", "--name", "web", "--route", "web.test,tls=off", "--constraint", "node.hostname=="+worker.Name,
		"--mount", "source=data,target=/data", "busybox", "sh", "-c",
		"dd if=/dev/urandom of=/data/f bs=1M count=70; dd if=/dev/urandom of=/f bs=1M count=5; httpd -f -h /")
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: fleet.RoundRobin(&c.Clients[0].Namespace, c.Nodes...)}}
	var requests int
	nodes.Eventually(t, "twenty requests", time.Minute, func() error {
		response, err := client.Get("http://web.test/missing")
		if err != nil {
			return err
		}
		response.Body.Close()
		if response.StatusCode == http.StatusNotFound {
			requests++
		}
		if requests < 20 {
			return fmt.Errorf("%d requests", requests)
		}
		return nil
	})
	expect := func(patterns ...string) {
		t.Helper()
		nodes.Eventually(t, "the samples", 4*time.Minute, func() error {
			out := manager.Muster("stats", "--since", "20m", "--until", "0s").Stdout
			for _, pattern := range patterns {
				if !regexp.MustCompile("(?m)" + pattern).MatchString(out) {
					return fmt.Errorf("no line matches %s:\n%s", pattern, out)
				}
			}
			t.Log(out)
			return nil
		})
	}
	recorded := []string{`^web .*% +\S+[KM]iB .* 5\.\d+MB`, `^web.test/ +web .*/s +[1-9]`, `^data +` + worker.Name + ` .* 73\.\dMB`, `/state +` + worker.Name + ` .*%`}
	expect(recorded...)
	worker.Kill()
	expect(`^web .*gap \(node ` + worker.Name + `: it is down\)`)
	worker.Start()
	expect(append(recorded, `^web .*\(node `+worker.Name+`: it has no samples\)`)...)
}
