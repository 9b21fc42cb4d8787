package upgrades

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/internal/upgrade"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

// TestUpgradeDropsNoRequests runs behind the firewall of docs/reference/hosts.md.
func TestUpgradeDropsNoRequests(t *testing.T) {
	t.Parallel()
	bin := needs.Runtime(t, "muster")
	next := upgrade.NextProgram(t)
	c, traffic := upgrade.ServeUnderLoad(t, filepath.Join(bin, "muster"), 0)
	first := c.Nodes[0]
	rules := strings.Replace(manual.Commands(t, "reference/hosts.md", "With nftables"), "192.0.2.10-192.0.2.19", fmt.Sprintf("%s-%s", first.Addr, c.Nodes[2].Addr), 1)
	for _, n := range c.Nodes {
		if _, err := n.Output(t.Context(), "nft", rules); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if conn, err := c.Clients[0].Dial(ctx, "tcp", first.Addr.String()+":2377"); err == nil {
		conn.Close()
		t.Error("the control port is reachable from outside the cluster despite the firewall")
	}

	c.Install(next, c.Nodes...)
	c.Install("/dev/null", c.Nodes[2])
	c.Eventually("a broken binary to block the upgrade", fleet.Converge, func() error {
		if r := first.Muster("swarm", "upgrade"); !strings.Contains(r.Stderr, "node node3 is blocked: the installed") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	c.Install(next, c.Nodes[2])
	t.Log(first.MustMuster("swarm", "upgrade", "--monitor", "0s"))
	upgrade.AwaitVersion(t, c, next, c.Nodes...)
	c.AwaitRunning("web", 2)
	traffic.None()
}

func TestUpgradeFromOlderReleasesAndBack(t *testing.T) {
	t.Parallel()
	for _, release := range releases.Older(t) {
		t.Run(release.Name(), func(t *testing.T) { upgrade.AndRollBack(t, release) })
	}
}

// TestUpgradeOfAllPrograms upgrades the newest release's entire installation, including its container runtime and
// helpers, while a service, a route, a Deployment and a standalone container serve requests.
func TestUpgradeOfAllPrograms(t *testing.T) {
	bin := t.TempDir()
	install := func(from string) {
		story.MustRunAtRepoRoot(t, `install "$1"/{muster,containerd,runc}* "$2"`, from, bin)
	}
	install(releases.Programs(t, releases.Newest(t).Commit))
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 4, Spare: 1, Clients: 2, Bin: bin, Flags: []string{kubectl.Flag}}), t, 3)
	first := c.Nodes[0]
	c.Load(pack.Nginx("nginx:latest"), first)
	first.MustMuster("tag", "nginx:latest", "nginx:1")
	first.MustMuster("service", "create", "-q", "--replicas", "2", "--name", "web", "-p", "8112:80", "--route", "host=*,tls=off", "nginx:latest")
	first.MustMuster("run", "-d", "--name", "single", "-p", "8113:80", "nginx:latest")
	k := kubectl.New(t, first)
	k.Must("apply", "-f", filepath.Join(checkout.Dir(), "integration/stories/kubernetes/testdata/webserver.yaml"))
	k.Must("rollout", "status", "deployment/webserver")

	gently := load.Config{Clients: 1, Pause: 10 * time.Millisecond}
	var all []*fleet.Traffic
	for port, through := range map[string][]*nodes.Node{":8112": c.Nodes, ":80": c.Nodes, ":30080": c.Nodes, ":8113": {first}} {
		all = append(all, c.Request(through, port+"/quiet", gently, gently))
	}
	install(needs.Runtime(t, "muster"))
	t.Log(first.MustMuster("swarm", "upgrade"))
	upgrade.AwaitVersion(t, c, filepath.Join(bin, "muster"), c.Nodes...)
	first.MustMuster("swarm", "upgrade", "--finalize")
	first.MustMuster("exec", "single", "nginx", "-v")
	k = kubectl.New(t, first)
	k.Must("rollout", "restart", "deployment/webserver")
	k.Must("rollout", "status", "deployment/webserver")
	for _, traffic := range all {
		traffic.None()
	}
	upgrade.RunFirstExample(t, c)
}
