package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const stackServices, stackNetworks, stackConfigs = 20, 5, 10

func writeComposeFile(b *testing.B) string {
	b.Helper()
	text := []byte("services:\n")
	for i := range stackServices {
		text = fmt.Appendf(text, "  s%d: {image: nginx, networks: [n%d], configs: [c%d], deploy: {update_config: {monitor: 1ms}}}\n",
			i, i%stackNetworks, i%stackConfigs)
	}
	text = append(text, "networks:\n"...)
	for i := range stackNetworks {
		text = fmt.Appendf(text, "  n%d:\n", i)
	}
	text = append(text, "configs:\n"...)
	for i := range stackConfigs {
		text = fmt.Appendf(text, "  c%d: {content: number %d}\n", i, i)
	}
	path := filepath.Join(b.TempDir(), "compose.yaml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		b.Fatal(err)
	}
	return path
}

// BenchmarkStackDeploy times the deploy of a stack with 20 services, 5 networks and 10 configs. As a
// baseline, it times the creation of one service with 20 similar tasks. It also times a redeploy of the
// unchanged stack.
func BenchmarkStackDeploy(b *testing.B) {
	c := fleet.Start(b, 1, 1)
	c.Load(pack.Nginx("nginx:latest"))
	n, file := c.Nodes[0], writeComposeFile(b)
	n.MustMuster("network", "create", "plain")
	n.MustMuster("config", "create", "plain", file)
	deploy := func(want string) time.Duration {
		return timed(func() {
			if out := n.MustMuster("stack", "deploy", "-q", "-c", file, "app"); !strings.Contains(out, want) {
				b.Fatalf("want %q: %s", want, out)
			}
		})
	}
	var created, deployed, unchanged []time.Duration
	for range rounds {
		created = append(created, timed(func() {
			n.MustMuster("service", "create", "-q", "--name", "plain", "--replicas", strconv.Itoa(stackServices),
				"--network", "plain", "--config", "plain", "--update-monitor", "1ms", "nginx")
		}))
		n.MustMuster("service", "rm", "plain")
		awaitTeardown(b, c)
		deployed = append(deployed, deploy("revision 1: 35 created"))
		unchanged = append(unchanged, deploy("revision 1: nothing changed"))
		n.MustMuster("stack", "rm", "app")
		awaitTeardown(b, c)
	}
	report(b, "create-s", created)
	report(b, "deploy-s", deployed)
	report(b, "unchanged-s", unchanged)
	b.ReportMetric(median(deployed).Seconds()/median(created).Seconds(), "deploy/create")
}
