package ruleset

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// reflectProbes forwards the probes that another node sends to its own tunnel address through this node.
func reflectProbes(f family, n Names) (rules []Rule) {
	for _, p := range n.Probes {
		if p.IsValid() && f.nft == nftables.TableFamilyIPv4 {
			rules = append(rules, rule(f.nft, "reflect tunnel probe", l4proto(unix.IPPROTO_ICMP), n.fromNodes(), n.toNodes(),
				f.inPrefix(false, p), f.inPrefix(true, p), verdict(expr.VerdictAccept)))
		}
	}
	return rules
}

// dropReflected drops this node's probes when they return. A packet socket has already received them, and the kernel
// would log them as martians.
func dropReflected(f family, n Names) Rule {
	return rule(f.nft, "drop returned tunnel probe", l4proto(unix.IPPROTO_ICMP), n.fromNodes(), []expr.Any{
		&expr.Fib{Register: reg(0), ResultADDRTYPE: true, FlagSADDR: true}, match(expr.CmpOpEq, native(typeLocal)),
	}, verdict(expr.VerdictDrop))
}
