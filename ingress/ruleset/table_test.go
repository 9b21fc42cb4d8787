package ruleset

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// Rules read from the kernel are compared only by tag and by a coarse outline, so rules that behave differently must
// have different tags.
func TestDifferentRulesHaveDifferentTags(t *testing.T) {
	base := Names{Overlay: "mu0", OverlayGroup: 7, Wireguard: "wg0", Tasks: "mt*", MarkTag: 0x1000, MarkTagMask: 0xff00ffff, VNI: 1, EncryptedVNI: 3, VXLANPort: 4789}
	changes := map[string]struct {
		change func(*Names)
		chains []string // the chains that change
	}{
		"nothing":          {func(*Names) {}, nil},
		"overlay device":   {func(n *Names) { n.Overlay = "mu1" }, []string{"forward", "guard", "outbound", "remember", "steer"}},
		"overlay group":    {func(n *Names) { n.OverlayGroup = 8 }, []string{"forget", "forward", "guard", "input", "outbound", "publish", "remember", "steer_local"}},
		"WireGuard device": {func(n *Names) { n.Wireguard = "wg1" }, []string{"forward", "input", "untracked"}},
		"encrypted VNI":    {func(n *Names) { n.EncryptedVNI = 4 }, []string{"input", "untracked"}},
		"task devices":     {func(n *Names) { n.Tasks = "mv*" }, []string{"forward", "guard", "input", "outbound", "publish", "remember", "steer"}},
		"mark tag":         {func(n *Names) { n.MarkTag = 0xff }, []string{"forget", "forward", "outbound", "steer", "steer_local"}},
		"VNI":              {func(n *Names) { n.VNI = 2 }, []string{"input"}},
		"index":            {func(n *Names) { n.Index = 9 }, []string{"input"}},
		"NoPickup":         {func(n *Names) { n.NoPickup = true }, []string{"input"}},
		"VXLAN port":       {func(n *Names) { n.VXLANPort = 8472 }, []string{"forward", "guard", "input", "untracked"}},
	}
	for name, tt := range changes {
		t.Run(name, func(t *testing.T) {
			other := base
			tt.change(&other)
			a, b := New(nftables.TableFamilyIPv4).Hook(base), New(nftables.TableFamilyIPv4).Hook(other)
			var differ []string
			for chain := range a.Chains {
				if chainDiffers(chain, a.Chains[chain], b.Chains[chain]) != "" {
					differ = append(differ, chain)
				}
			}
			slices.Sort(differ)
			if !slices.Equal(differ, tt.chains) {
				t.Errorf("chains %v differ, want %v", differ, tt.chains)
			}
		})
	}
}

func TestBalancersDifferByEndpointCount(t *testing.T) {
	f := familyOf(nftables.TableFamilyIPv4)
	if chainDiffers("d", balancer(f, 4), balancer(f, 5)) == "" {
		t.Error("balancers with four and five endpoints compare equal")
	}
	if difference := chainDiffers("d", balancer(f, 2), balancer(f, 2)); difference != "" {
		t.Errorf("two balancers with two endpoints differ: %s", difference)
	}
}

// The tag is the comment that nft shows. The kernel stores at most 128 bytes of it.
func TestEveryRuleHasPurposeInTag(t *testing.T) {
	for fam, mesh := range node() {
		for _, table := range []*Table{mesh, NewZones(fam, names)} {
			for name, c := range table.Chains {
				for i, r := range c.Rules {
					purpose, digest, ok := strings.Cut(r.Tag, " [")
					if !ok || purpose == "" || len(digest) != 9 || len(r.Tag) > 120 {
						t.Errorf("rule %d of chain %s has the tag %q", i, name, r.Tag)
					}
				}
			}
		}
	}
}

// If the rule's comment changed between releases, an upgrade would replace the table, which can break connections.
func TestZonesKeepReleasedComment(t *testing.T) {
	if got := NewZones(nftables.TableFamilyIPv4, names).Chains["zone"].Rules[0].Tag; !strings.HasPrefix(got, "keep ingress nodes apart [") {
		t.Errorf("the comment is %q", got)
	}
}

func TestZonesDependOnlyOnOverlayGroup(t *testing.T) {
	for _, fam := range families {
		a, other := NewZones(fam, names), names
		if a.Name == Mesh || len(a.Chains) != 1 || len(a.Sets) != 0 {
			t.Errorf("the table %s has %d chains and %d sets", a.Name, len(a.Chains), len(a.Sets))
		}
		other.VNI, other.VXLANPort, other.MarkTag, other.Tasks, other.Overlay = 9, 9, 9, "x*", "mu1"
		if c := Diff(a, NewZones(fam, other)); c.Len() != 0 {
			t.Errorf("unrelated settings changed the table: %v", c.Rebuild)
		}
		other.OverlayGroup++
		if c := Diff(a, NewZones(fam, other)); c.Rebuild == "" {
			t.Error("a different overlay group did not cause a rebuild")
		}
	}
	if c := Diff(NewZones(nftables.TableFamilyIPv4, names), NewZones(nftables.TableFamilyIPv4, names)); c.Len() != 0 {
		t.Errorf("two identical tables differ: %v", c)
	}
}

func TestQueueRuleMatchesOnlyItsSubstitutes(t *testing.T) {
	const fam = nftables.TableFamilyIPv4
	want := hold(family{nft: fam})[0]
	for name, c := range map[string]struct {
		inKernel []expr.Any
		isSame   bool
	}{
		"queue":           {want.Exprs, true},
		"iptables target": {[]expr.Any{&expr.Target{Name: "NFQUEUE", Info: new(make(xt.Unknown, 8))}}, true},
		"other target":    {[]expr.Any{&expr.Target{Name: "REJECT", Info: new(make(xt.Unknown, 8))}}, false},
		"counter":         {counter(), true},
		"drop":            {verdict(expr.VerdictDrop), false},
		"counted drop":    {slices.Concat(counter(), verdict(expr.VerdictDrop)), false},
	} {
		have := Rule{Tag: want.Tag, outline: outlineOf(encode(fam, c.inKernel))}
		if got := sameRule(have, want); got != c.isSame {
			t.Errorf("%s: got %t, want %t", name, got, c.isSame)
		}
	}
}
