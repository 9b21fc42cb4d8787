package ingress

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"

	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/goldentest"
)

// TestRuleset compares the kernel's tables with golden files, and checks that nft can list every rule. The golden files
// do not contain nft's listing, because its syntax changes between versions.
func TestRuleset(t *testing.T) {
	l := newLab(t, 1, false)
	want := plan.Build(desiredtest.Example(), plan.Facts{Underlay: "eth0", MTU: 1500, IPv6: true, Zones: true, VNI: DefaultVNI, Port: DefaultPort})
	families := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6"}
	described := make(map[string]string)
	byName := func(a, b *ruleset.Table) int { return strings.Compare(a.Name, b.Name) }
	for _, table := range slices.SortedFunc(maps.Values(want.Tables), byName) {
		var have *ruleset.Table
		err := namespace.In(l.nodes[0].netns, func() (err error) {
			if err := ruleset.Apply(ruleset.Diff(nil, table), table); err != nil {
				return err
			}
			have, err = ruleset.Read(table.ID)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		family := families[table.Family]
		if changes := ruleset.Diff(have, table); changes.Len() != 0 {
			t.Fatalf("table %s %s differs from the plan: %+v", family, table.Name, changes)
		}
		described[family] += describeTable(table)
		listing := l.in(l.nodes[0].netns, "nft", "list", "table", family, table.Name)
		for _, chain := range table.Chains {
			for _, rule := range chain.Rules {
				if !strings.Contains(listing, rule.Tag) {
					t.Errorf("nft does not list the rule %q of table %s %s", rule.Tag, family, table.Name)
				}
			}
		}
	}
	for _, family := range families {
		goldentest.Compare(t, family+".nft.golden", described[family])
	}
}

// describeTable lists a table's sets, elements, chains and rules. A rule's tag includes a digest of its expressions.
func describeTable(table *ruleset.Table) string {
	var b strings.Builder
	fmt.Fprintf(&b, "table %s\n", table.Name)
	for _, name := range slices.Sorted(maps.Keys(table.Sets)) {
		spec := table.Sets[name].Spec
		fmt.Fprintf(&b, "set %s: key %q, value %q, interval %t\n", name, spec.KeyType.Name, spec.DataType.Name, spec.Interval)
	}
	fmt.Fprintln(&b, table)
	for _, name := range slices.Sorted(maps.Keys(table.Chains)) {
		chain := table.Chains[name]
		fmt.Fprintf(&b, "chain %s\n", name)
		if chain.Hook != nil {
			fmt.Fprintf(&b, "\ttype %s hook %d priority %d\n", chain.Type, *chain.Hook, *chain.Priority)
		}
		for _, rule := range chain.Rules {
			fmt.Fprintf(&b, "\t%s\n", rule.Tag)
		}
	}
	return b.String()
}
