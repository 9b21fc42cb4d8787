package network

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestKeepalivedRecipe deploys docs/recipes/keepalived. The site runs on the first node, and the address floats between
// the other two.
func TestKeepalivedRecipe(t *testing.T) {
	needs.Programs(t, "curl")
	t.Parallel()
	c := fleet.Start(t, 3, 1)
	manager := c.Nodes[0]
	c.Load(pack.Nginx("nginx:latest"), manager)
	c.Load(story.RecipeImage(t, "keepalived", "keepalived:2"), c.Nodes[1:]...)
	manager.MustMuster("service", "create", "-q", "--name", "shop", "--constraint", "node.role==manager",
		"--route", "host=shop.test,port=80,tls=internal", "nginx:latest")
	octets := manager.Addr.As4()
	octets[3] = 200
	f := floatingAddress{t: t, c: c, addr: netip.AddrFrom4(octets).String()}
	story.LogServicesOnFailure(t, manager, "floating_keepalived")
	deploy := func() {
		story.FollowRecipe(t, manager, "guides/high-availability.md", "keepalived", "192.0.2.10", f.addr)
	}
	first, second := f.after("the deploy", deploy, c.Nodes[1:]...), c.Nodes[1]
	if first == second {
		second = c.Nodes[2]
	}

	f.after("a power cut", first.Kill, second)
	f.after("the node's return", func() {
		first.Start()
		c.AwaitReady(3)
		c.AwaitRunning("floating_keepalived", 2)
	}, second)

	// The proxy of this node still passes its health check, but cannot reach the site's task.
	f.after("the loss of the overlay network", func() {
		f.nft(second, "add table inet fault; add chain inet fault in { type filter hook prerouting priority -500; }; "+
			"add rule inet fault in meta l4proto udp drop")
	}, first)
	f.nft(second, "delete table inet fault")

	first.KillDaemon() // it would restart the proxy
	f.after("a crash of the proxy", func() {
		if err := syscall.Kill(story.Try(first.Process("muster", "proxy")).Must(t).PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}, second)
	first.Start()

	f.after("a drain", func() { manager.MustMuster("node", "update", "--availability", "drain", second.Name) }, first)
}

type floatingAddress struct {
	t    *testing.T
	c    *fleet.Fleet
	addr string
}

// after causes an event. It then waits until exactly one node has the address, that node is a candidate, and a client
// gets the site from it.
func (f floatingAddress) after(event string, cause func(), candidates ...*nodes.Node) (holder *nodes.Node) {
	f.t.Helper()
	start := time.Now()
	cause()
	f.c.Eventually("the address to serve after "+event, fleet.Converge, func() error {
		var names []string
		for _, n := range f.c.Nodes {
			// The command fails for a node that is powered off.
			if out, err := n.Output(f.t.Context(), "ip", "-o", "address"); err == nil && strings.Contains(out, " "+f.addr+"/") {
				holder, names = n, append(names, n.Name)
			}
		}
		if len(names) != 1 || !slices.Contains(candidates, holder) {
			return fmt.Errorf("the address is on %q", names)
		}
		_, err := f.c.Clients[0].Output(f.t.Context(), "curl", "-fsSk", "-m", "1", "--noproxy", "*",
			"--resolve", "shop.test:443:"+f.addr, "https://shop.test/")
		return err
	})
	f.t.Logf("%s served %.1f s after %s", holder.Name, time.Since(start).Seconds(), event)
	return holder
}

func (f floatingAddress) nft(node *nodes.Node, commands string) {
	f.t.Helper()
	if _, err := node.Output(f.t.Context(), "nft", commands); err != nil {
		f.t.Fatal(err)
	}
}
