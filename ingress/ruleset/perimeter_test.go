package ruleset

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/google/nftables"
)

func TestShieldAdmitsIPsec(t *testing.T) {
	n := names
	n.Underlay = netip.MustParseAddr("10.0.0.1")
	f, at := familyOf(nftables.TableFamilyIPv4), netip.AddrPortFrom(n.Underlay, 4789)
	table := New(f.nft).Hook(n)
	Perimeter{n.Underlay: {1}}.Shield(table, udp, at)
	for _, r := range []Rule{dropShielded(f), dropStrayFrames(f, n)[1]} {
		table.Chains["xfrm"], table.Chains["no xfrm"] = &Chain{Rules: []Rule{r}}, &Chain{Rules: []Rule{{Exprs: withoutSecpath(r.Exprs)}}}
		for _, tt := range []struct {
			chain, want string
			secpath     byte
		}{{"xfrm", "drop", 0}, {"xfrm", "", 1}, {"no xfrm", "drop", 0}} {
			p := packet{from: "10.9.0.1:999", to: at.String(), proto: udp, vni: n.VNI, local: true, forged: true, secpath: tt.secpath}
			if got, _ := newEvaluator(t, table).send(tt.chain, p); got != tt.want {
				t.Errorf("%s, %+v: got %q", r.Tag, tt, got)
			}
		}
	}
}

func TestRulesWithoutXFRMAreNotDrift(t *testing.T) {
	inKernel(t, func() error {
		want := node()[nftables.TableFamilyIPv4]
		err := writer{noXFRM: true}.commit(Diff(nil, want), want)
		if err == nil && !kernelHas(want) {
			return errors.New("the kernel's table differs")
		}
		return err
	})
}
