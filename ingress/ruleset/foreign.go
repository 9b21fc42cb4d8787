package ruleset

import (
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// Dropper is a third-party chain that drops packets by default.
type Dropper struct {
	Family nftables.TableFamily
	Table  string
	Chain  string
}

// String names the chain as nft(8) does.
func (d Dropper) String() string {
	family := map[nftables.TableFamily]string{
		nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6", nftables.TableFamilyINet: "inet",
	}[d.Family]
	return fmt.Sprintf("chain %s of table %s %s", d.Chain, family, d.Table)
}

// Droppers lists the third-party chains at the hook that drop or reject packets by default, in the kernel's order. The
// default comes from a chain's policy or from an unconditional rule. An accept in our tables does not override these chains.
// Droppers operates in the network namespace of the calling thread.
func Droppers(hook *nftables.ChainHook) ([]Dropper, error) {
	c, err := open()
	if err != nil {
		return nil, err
	}
	defer c.CloseLasting() //nolint:errcheck // nothing is buffered
	chains, err := consistentChains(c.ListChains)
	if err != nil {
		return nil, err
	}
	var found []Dropper
	for _, chain := range chains {
		if chain.Hooknum == nil || *chain.Hooknum != *hook || chain.Type != nftables.ChainTypeFilter || isOurTable(chain.Table) {
			continue
		}
		drops := chain.Policy != nil && *chain.Policy == nftables.ChainPolicyDrop
		if !drops {
			// Skip a chain if the library cannot read its rules.
			rules, err := c.GetRules(chain.Table, chain)
			drops = err == nil && slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return dropsAll(r.Exprs) })
		}
		if drops {
			found = append(found, Dropper{chain.Table.Family, chain.Table.Name, chain.Name})
		}
	}
	return found, nil
}

func isOurTable(t *nftables.Table) bool { return t.Name == Mesh || t.Name == Zones || t.Name == Calls }

// dropsAll reports whether a rule drops or rejects every packet that reaches it.
func dropsAll(exprs []expr.Any) bool {
	exprs = slices.DeleteFunc(slices.Clone(exprs), func(e expr.Any) bool {
		switch e := e.(type) {
		case *expr.Counter, *expr.Log:
			return true
		case *expr.Match:
			return e.Name == "comment"
		}
		return false
	})
	if len(exprs) != 1 {
		return false
	}
	switch e := exprs[0].(type) {
	case *expr.Reject:
		return true
	case *expr.Target: // iptables-nft
		return e.Name == "REJECT"
	case *expr.Verdict:
		return e.Kind == expr.VerdictDrop
	}
	return false
}
