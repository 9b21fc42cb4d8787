package plan

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/goldentest"
)

// render formats a state, except for the tables' rules, which nft shows.
func render(s *netstate.State) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(s.Devices)) {
		fmt.Fprintf(&b, "device %s: %s\n", name, s.Devices[name])
	}
	section := func(name string, lines []string) {
		slices.Sort(lines)
		for _, l := range lines {
			fmt.Fprintf(&b, "%s: %s\n", name, l)
		}
	}
	section("address", texts(s.Addrs))
	section("neighbour", texts(s.Neighbors))
	section("forwarding", texts(s.FDB))
	section("route", texts(s.Routes))
	section("rule", texts(s.Rules))
	section("sysctl", texts(s.Sysctls))
	for _, name := range []string{ruleset.Mesh, ruleset.Zones} {
		for _, fam := range netstate.TableFamilies(true) {
			if t := s.Tables[ruleset.ID{Family: fam, Name: name}]; t != nil {
				fmt.Fprintf(&b, "table %s family %d:\n%s", name, fam, t)
			}
		}
	}
	return b.String()
}

func texts[T comparable](s set.Set[T]) []string {
	var lines []string
	for v := range s {
		lines = append(lines, fmt.Sprint(v))
	}
	return lines
}

func TestPlan(t *testing.T) {
	v6 := desiredtest.Example()
	v6.Self.Underlay = addr("fd77::101")
	v6.Nodes = v6.Nodes[:1]
	v6.Nodes[0].Underlay = addr("fd77::102")
	strict := exampleFacts()
	strict.StrictRPFilter = true
	tests := map[string]struct {
		want  *desired.Want
		facts Facts
	}{
		"encrypted":     {desiredtest.EncryptedExample(false), exampleFacts()},
		"all-encrypted": {desiredtest.EncryptedExample(true), exampleFacts()},
		"whole":         {desiredtest.Example(), exampleFacts()},
		"no-ipv6":       {desiredtest.Example(), Facts{Underlay: "eth0", MTU: 9000, VNI: 7, Port: 4790}},
		"ipv6-underlay": {v6, strict},
		"alone":         {&desired.Want{Self: desiredtest.Example().Self}, exampleFacts()},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if err := desired.Validate(tt.want); err != nil {
				t.Fatal(err)
			}
			got := Build(tt.want, tt.facts)
			goldentest.Compare(t, "plan-"+name+".golden", render(got))
			if lines := netstate.Drift(Build(tt.want, tt.facts), got); len(lines) > 0 {
				t.Errorf("two plans of the same input differ: %q", lines)
			}
		})
	}
}

// TestNodeCannotClaimTaskAddress has a node report the address of another node's task as its own. The node must neither
// receive that task's traffic nor be able to impersonate the task.
func TestNodeCannotClaimTaskAddress(t *testing.T) {
	w := desiredtest.Example()
	w.Nodes[1].Addrs = append(w.Nodes[1].Addrs, addr("10.88.0.0"), addr("10.88.0.11"), addr("10.88.255.255"), addr("fd88::11"))
	if lines := netstate.Drift(Build(w, exampleFacts()), Build(desiredtest.Example(), exampleFacts())); len(lines) > 0 {
		t.Errorf("node addresses inside the overlay changed the plan: %q", lines)
	}
}

// TestPlanOfTwoNetworks splits the example's network into an IPv4 and an IPv6 network. The kernel state must not
// change, because it is derived from the subnets of all networks together.
func TestPlanOfTwoNetworks(t *testing.T) {
	split := func(attachments []desired.Attachment) (separate []desired.Attachment) {
		for _, a := range attachments {
			for i, addr := range a.Addrs {
				separate = append(separate, desired.Attachment{Network: fmt.Sprint("x", i), Addrs: []netip.Addr{addr}})
			}
		}
		return separate
	}
	w := desiredtest.Example()
	v4, v6 := w.Networks[0].Subnets[:2], w.Networks[0].Subnets[2:]
	w.Networks = []desired.Network{{ID: "x0", Subnets: v4, Ingress: true}, {ID: "x1", Subnets: v6, Ingress: true}}
	w.Nodes[0].Attachments, w.Tasks[0].Attachments = split(w.Nodes[0].Attachments), split(w.Tasks[0].Attachments)
	if lines := netstate.Drift(Build(w, exampleFacts()), Build(desiredtest.Example(), exampleFacts())); len(lines) > 0 {
		t.Errorf("splitting the attachments changed the plan: %q", lines)
	}

	w.Networks = append(w.Networks, desired.Network{ID: "x2", Subnets: []netip.Prefix{netip.MustParsePrefix("10.99.0.0/24")}})
	w.Nodes[0].Attachments = append(w.Nodes[0].Attachments, desired.Attachment{Network: "x2", Addrs: []netip.Addr{addr("10.99.0.7")}})
	routes := Build(w, exampleFacts()).Routes
	for _, want := range []netstate.Route{
		{Dst: netip.MustParsePrefix("10.99.0.0/24"), Table: unix.RT_TABLE_MAIN},
		{Dev: reserved.Overlay, Dst: netip.MustParsePrefix("10.99.0.7/32"), Via: reserved.Tunnel4(2), Table: unix.RT_TABLE_MAIN},
		{Dev: reserved.Overlay, Dst: netip.MustParsePrefix("10.88.0.11/32"), Via: reserved.Tunnel4(2), Table: unix.RT_TABLE_MAIN},
	} {
		if _, ok := routes[want]; !ok {
			t.Errorf("no route %s", want)
		}
	}
}

// TestPlanWithTwoVIPsIsDeterministic checks that planning is deterministic with two VIPs of one family.
// Otherwise drift would be reported at random.
func TestPlanWithTwoVIPsIsDeterministic(t *testing.T) {
	w := desiredtest.Example()
	w.Services = desiredtest.Services(desired.Service{Virtual: []netip.Addr{addr("10.88.9.250"), addr("10.88.9.249")}, Endpoints: desired.TaskAddrs(w.Tasks[0])})
	first := elements(w, exampleFacts(), ruleset.New)
	for range 100 {
		if lines := netstate.Drift(first, elements(w, exampleFacts(), ruleset.New)); len(lines) > 0 {
			t.Fatalf("two plans of the same desired state differ: %q", lines)
		}
	}
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

func exampleFacts() Facts {
	return Facts{Underlay: "eth0", MTU: 1500, IPv6: true, Zones: true, VNI: reserved.DefaultVNI, Port: reserved.DefaultPort}
}
