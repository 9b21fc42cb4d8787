package recovery

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

// What nodes say of other nodes may be a lie. See "Whom to believe" in DESIGN.md.

// maxNamed bounds how many nodes of each kind, newer and removed, are taken on the word
// of others. Nodes remember as many removals.
const maxNamed = 1000

// testimony has the nodes that make each claim.
type testimony[Claim comparable] map[Claim][]*clusterpb.FormerNode

// add counts a witness once, provided that its claims come in a row.
func (t testimony[Claim]) add(c Claim, witness *clusterpb.FormerNode) {
	if said := t[c]; len(said) == 0 || said[len(said)-1] != witness {
		t[c] = append(said, witness)
	}
}

// ranked returns the claims, those with the most witnesses first: a liar cannot crowd them out.
func (t testimony[Claim]) ranked(tie func(a, b Claim) int) []Claim {
	return slices.SortedFunc(maps.Keys(t), func(a, b Claim) int { return cmp.Or(cmp.Compare(len(t[b]), len(t[a])), tie(a, b)) })
}

// newerNodes returns the nodes that answers name and the state has never heard of, each as
// most of them describe it.
func newerNodes(st *state.State, found []Finding) (nodes []*clusterpb.FormerNode) {
	type claim struct {
		id, addr, hostname string
		manager            bool
	}
	said, skip := make(testimony[claim]), revokedIn(st)
	for _, f := range found {
		named := f.Answer.GetNewerNodes()
		for _, n := range named[:min(len(named), maxNamed)] {
			_, known := st.Node(n.GetId())
			if _, err := netip.ParseAddrPort(n.GetAddr()); err == nil && !known && id.Valid(n.GetId()) {
				said.add(claim{n.GetId(), n.GetAddr(), text.Clean(n.GetHostname(), maxName), n.GetManager()}, f.Node)
			}
		}
	}
	for _, c := range said.ranked(func(a, b claim) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.addr, b.addr)) }) {
		if !skip[c.id] && len(nodes) < maxNamed {
			skip[c.id] = true
			nodes = append(nodes, &clusterpb.FormerNode{Id: c.id, Hostname: c.hostname, Addr: c.addr, Manager: c.manager})
		}
	}
	return nodes
}

// reportedRemovals weighs what nodes say of removals that the state lacks. It returns who
// said so, by the id of the node: for those that are believed, and for the others.
func reportedRemovals(st *state.State, c Case) (believed, doubted map[string]string) {
	said, answering, revoked := make(testimony[string]), make(map[string]bool), revokedIn(st)
	for _, f := range c.Found {
		if f.Answer != nil {
			answering[f.Node.GetId()] = true
		}
		named := f.Answer.GetRemovedNodes()
		for _, nodeID := range named[max(0, len(named)-maxNamed):] {
			if id.Valid(nodeID) && nodeID != c.Self && !revoked[nodeID] {
				said.add(nodeID, f.Node)
			}
		}
	}
	// By the state, since a worker can say that it has a log.
	trusted := func(witness *clusterpb.FormerNode) bool {
		n, _ := st.Node(witness.GetId())
		return n.GetRole() == role.Manager && len(said[witness.GetId()]) == 0
	}
	believed, doubted = make(map[string]string), make(map[string]string)
	for _, nodeID := range said.ranked(cmp.Compare) {
		witnesses, others := said[nodeID], len(answering)
		if answering[nodeID] {
			others--
		}
		manager := slices.IndexFunc(witnesses, trusted)
		if name := nameOf(witnesses[max(manager, 0)]); len(believed) < maxNamed && (manager >= 0 || len(witnesses) > max(1, others/2)) {
			believed[nodeID] = name
		} else {
			doubted[nodeID] = name
		}
	}
	return believed, doubted
}
