package ruleset

import (
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/muster/muster/ingress/internal/reserved"
)

// HoldAttempts returns a table that drops the connection attempts that are routed through the given tunnel addresses,
// which must be of its family. Each address expires after the timeout. See "Stale nodes" in ingress/DESIGN.md.
func HoldAttempts(fam nftables.TableFamily, tunnels []netip.Addr, timeout time.Duration) *Table {
	const set = "tunnels"
	f := familyOf(fam)
	spec := nftables.Set{Name: set, KeyType: f.addrType, KeyByteOrder: binaryutil.BigEndian, HasTimeout: true, Timeout: timeout}
	chain := &Chain{Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityFilter, Rules: []Rule{
		// Conntrack also classifies a segment of an established connection as new if it has no entry for it.
		rule(fam, "accept established TCP", tcpWithout(syn), verdict(expr.VerdictAccept)),
		rule(fam, "drop attempt until the tables are current", ctAny(expr.CtKeySTATE, ctNew), f.notICMP(),
			[]expr.Any{f.nexthop(), in(set, false)}, counter(), verdict(expr.VerdictDrop)),
	}}
	t := &Table{
		ID:     ID{Family: fam, Name: reserved.AttemptsTable},
		Chains: map[string]*Chain{"hold": chain},
		Sets:   map[string]*Set{set: {Spec: spec, Elements: make(map[Element]string)}},
	}
	for _, a := range tunnels {
		t.put(set, string(a.AsSlice()), "")
	}
	return t
}
