package scale

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const electedMessage = "this manager is now the leader"

var daemonCount = flag.Int("daemons", 100, "the number of daemons in HundredDaemons, including its three managers")

// BenchmarkHundredDaemons joins real daemons one after another, and then calls a global service on each.
// With -short, it only joins them.
func BenchmarkHundredDaemons(b *testing.B) {
	const managers = 3
	size := *daemonCount
	if size < managers {
		b.Fatalf("-daemons must be at least %d, the number of managers", managers)
	}
	c := fleet.Make(nodes.Build(b, nodes.Config{Nodes: managers, Spare: size - managers, Flags: []string{largeCluster}}), b, managers)
	first := c.Nodes[0]
	elections := func() (n int) {
		for _, m := range c.Nodes {
			log, err := os.ReadFile(m.LogFile())
			if err != nil {
				b.Fatal(err)
			}
			n += bytes.Count(log, []byte(electedMessage))
		}
		return n
	}
	before, start := elections(), time.Now()
	if before == 0 {
		b.Fatalf("no manager has logged %q", electedMessage)
	}
	for _, n := range c.Spare {
		n.Start()
		c.Join(n, "worker")
	}
	c.AwaitReady(size)
	report(b, "join-s", time.Since(start).Seconds())
	report(b, "leader-changes", float64(elections()-before))
	if testing.Short() {
		return
	}

	c.Load(pack.Nginx("nginx:latest"), first)
	start = time.Now()
	first.MustMuster("service", "create", "-d", "--name", "web", "--mode", "global", "-p", "mode=host,published=8111,target=80", "nginx:latest")
	for _, n := range slices.Concat(c.Nodes, c.Spare) {
		c.Eventually(n.Name+" to answer", 5*time.Minute, func() error {
			_, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8111/", n.Addr))
			return err
		})
	}
	report(b, "global-s", time.Since(start).Seconds())
	report(b, "leader-changes-in-all", float64(elections()-before))
	report(b, "leader-MB", usageOf(b, first).bytes/1e6)
}
