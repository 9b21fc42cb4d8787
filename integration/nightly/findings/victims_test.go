package findings

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/worker/trouble"
)

// standingName is the container of the finding that [observedCluster.addStanding] opens.
const standingName = "standing"

// addStanding opens an unrelated finding on nodes, if MUSTER_TEST_STANDING is "open" or "silenced".
func (c *observedCluster) addStanding(code, runArgs string, on ...*nodes.Node) {
	mode := os.Getenv("MUSTER_TEST_STANDING")
	if mode == "" {
		return
	}
	for _, n := range on {
		c.must(c.Nodes[0], "create copy --mode replicated-job --constraint node.hostname=="+n.Name+" busybox true; muster service rm copy")
		c.must(n, "muster run -d --restart always --stop-signal KILL --name "+standingName+" "+runArgs)
	}
	for _, n := range on {
		c.Eventually("the standing finding", fleet.Converge, c.sh(c.Nodes[0], "muster findings | grep '"+standingName+" on "+n.Name+"'"))
		if mode == "silenced" {
			c.Nodes[0].MustMuster("findings", "silence", code, "container/"+standingName+"@"+n.Name, "--reason", "test")
		}
	}
}

func (c *observedCluster) must(n *nodes.Node, script string) {
	c.t.Helper()
	if err := c.sh(n, script)(); err != nil {
		c.t.Fatal(err)
	}
}

// remaining returns the cluster's findings, except for the standing one.
func (c *observedCluster) remaining() string {
	lines := slices.Collect(strings.Lines(c.Nodes[0].Muster("findings", "--format", "json").Stdout))
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "container "+standingName) }), "")
}

// TestEachVictimIsAMessage breaks three services on one node, next to a VPN client's kill switch.
func TestEachVictimIsAMessage(t *testing.T) {
	t.Parallel()
	c := startObservedCluster(t)
	manager, n := c.Nodes[0], c.Nodes[2]
	realm := fmt.Sprint(os.Getpid(), "-%[1]s") // identifies a process of this test
	create := "create %s --constraint node.hostname==node3 %s busybox httpd -f -r " + realm
	for name, flags := range map[string]string{"vpn": "", "shop": "-p 8150:80", "blog": "-p 8151:80", "queue": ""} {
		c.must(manager, fmt.Sprintf(create, name, flags))
	}
	time.Sleep(3 * trouble.Period) // the node's probes leave no trace while they succeed
	pid := "$(pgrep -xf 'httpd -f -r " + realm + "')"
	drop := "nsenter -n -t " + pid + " nft 'table inet fw { chain c { type filter hook input priority 0; policy drop; }; }'"
	c.must(n, fmt.Sprintf(drop, "vpn"))
	for i, tt := range []struct{ service, code, script string }{
		{"shop", "connections-failing", drop}, {"blog", "connections-failing", drop}, {"queue", "process-stuck", "kill -STOP " + pid},
	} {
		c.must(n, fmt.Sprintf(tt.script, tt.service))
		got := c.await(t, stagedFault{code: tt.code, subject: "service " + tt.service}, "started", i, 2*time.Minute)
		if got.Subject.Name != tt.service || strings.Contains(got.Remedy, "SERVICE") || len(c.notifications()) != i+1 {
			t.Fatalf("%s: received %+v", tt.service, c.notifications())
		}
		t.Logf("%+v", got)
	}
	c.must(manager, "muster swarm health; muster service why vpn")
}

// TestRunningNodeIsNotCalledDown cuts a worker off from one manager, and then gives its address to another machine.
func TestRunningNodeIsNotCalledDown(t *testing.T) {
	t.Parallel()
	c := &observedCluster{t: t, Fleet: fleet.Make(nodes.Build(t, nodes.Config{Nodes: 3}), t, 2)}
	leader, other, n := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	expect := func(want string) {
		for _, view := range []string{"findings", "node why node3"} {
			c.Eventually(want, fleet.Converge, func() error {
				if out := leader.Muster(strings.Fields(view)...).Stdout; !strings.Contains(out, want) || strings.Contains(out, "node rm") {
					return errors.New(out)
				}
				return nil
			})
		}
	}
	c.must(leader, "nft 'table inet fw { chain c { type filter hook input priority 0; ip saddr "+n.Addr.String()+" ip protocol tcp drop; }; }'")
	expect("node1 cannot reach node3, but node2 can")

	c.must(n, "ip link set eth0 arp off")
	c.must(other, "nft 'table inet fw { chain c { type filter hook input priority 0; ip daddr "+n.Addr.String()+
		" reject with tcp reset; }; }'; ip address add "+n.Addr.String()+"/32 dev eth0")
	c.must(leader, "ip neigh flush dev eth0; nft delete table inet fw")
	expect("its MAC address has changed")
}
