package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// TestDockerPolicy changes Docker's firewall step by step, in both families, and checks the place of the exemption.
func TestDockerPolicy(t *testing.T) {
	t.Parallel()
	for _, backend := range []string{"nft", "legacy"} {
		t.Run(backend, func(t *testing.T) {
			l := newLab(t, 2, false)
			needs.Programs(t, "iptables-"+backend)
			l.apply()
			l.publish(8001, l.task(0, "a"))
			l.publish(8002, l.task(1, "b"))
			l.apply()
			n := l.nodes[0]
			run := func(script string) string {
				return l.in(n.netns, "sh", "-ec", "for ipt in iptables-"+backend+" ip6tables-"+backend+"; do "+script+"; done")
			}
			const jump = "-A DOCKER-USER -j MUSTER-TASKS\n"
			for _, step := range []struct{ change, want string }{
				{dockerRules, jump + "-A DOCKER-USER -j RETURN"},
				{"$ipt -F DOCKER-USER", jump},
				{"$ipt -F DOCKER-USER", jump},
				{"$ipt -A DOCKER-USER -i wan -j DROP", "-i wan -j DROP\n" + jump},
				{"$ipt -I DOCKER-USER -j MUSTER-TASKS; $ipt -F MUSTER-TASKS", "-i wan -j DROP\n" + jump},
				{"$ipt -N DOCKER; $ipt -A FORWARD -o named -j DOCKER", "-o named -j RETURN\n-A MUSTER-TASKS -i mu0"},
				{"$ipt -I DOCKER-USER -i e0 -j RETURN", "-j DOCKER\n-A FORWARD -j MUSTER-TASKS"},
				{"$ipt -F DOCKER-USER; $ipt -N bans; $ipt -A FORWARD -j bans", "-j bans\n-A FORWARD -j MUSTER-TASKS"},
				{"$ipt -D FORWARD -j bans; $ipt -A FORWARD -i wan -j DROP", "-j DROP\n-A FORWARD -j MUSTER-TASKS"},
				{"ip link show br-lan || ip link add br-lan type bridge", "-j MUSTER-TASKS\n-A MUSTER-TASKS -i docker0"},
			} {
				run(step.change)
				n.plane.verify(t.Context())
				if got := run("$ipt -S"); strings.Count(got, step.want) != 2 || strings.Count(got, "-j MUSTER-TASKS") != 2 {
					t.Fatalf("after %q, want %q in both families:\n%s", step.change, step.want, got)
				}
				l.expectAllPaths(t)
			}
			run("$ipt -N ufw-user-forward")
			if n.plane.Obstructed(t.Context()) == nil {
				t.Error("the policy of ufw is overridden")
			}
			run("$ipt -X ufw-user-forward")
			if err := n.plane.Obstructed(t.Context()); err != nil {
				t.Error(err)
			}
			if err := n.plane.Remove(t.Context()); err != nil || strings.Contains(run("$ipt -S"), "MUSTER") {
				t.Errorf("after Remove (%v):\n%s", err, run("$ipt -S"))
			}
		})
	}
}

// TestUnchangedFirewallIsNotRead counts allocations, of which listing a chain needs several.
func TestUnchangedFirewallIsNotRead(t *testing.T) {
	const chains = 5000
	l := newLab(t, 1, false)
	l.apply()
	n := l.nodes[0]
	l.in(n.netns, "sh", "-ec", fmt.Sprintf("{ echo add table inet host; seq -f 'add chain inet host c%%g' %d; } | nft -f -", chains))
	if got := testing.AllocsPerRun(5, func() { _ = n.plane.Obstructed(t.Context()) }); got > chains {
		t.Errorf("a repeated check makes %.0f allocations with %d chains", got, chains)
	}
}
