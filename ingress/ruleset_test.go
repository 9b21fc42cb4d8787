package ingress

import (
	"strings"
	"testing"

	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/goldentest"
)

// TestRuleset compares nft's listing of the kernel tables with golden files.
func TestRuleset(t *testing.T) {
	l := newLab(t, 1, false)
	version := l.run("nft", "--version")
	if !strings.Contains(version, "v1.0.6") {
		t.Skipf("the golden files need nft 1.0.6, found %s", version)
	}
	want := plan.Build(desiredtest.Example(), plan.Facts{Underlay: "eth0", MTU: 1500, IPv6: true, Zones: true, VNI: DefaultVNI, Port: DefaultPort})
	err := namespace.In(l.nodes[0].netns, func() error {
		for _, table := range want.Tables {
			if err := ruleset.Apply(ruleset.Diff(nil, table), table); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, fam := range []string{"ip", "ip6"} {
		var text string
		for _, name := range []string{ruleset.Mesh, ruleset.Zones} {
			text += l.in(l.nodes[0].netns, "nft", "-s", "list", "table", fam, name)
		}
		goldentest.Compare(t, fam+".nft.golden", text)
	}
}
