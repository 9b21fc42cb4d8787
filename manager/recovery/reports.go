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

// A node's reports about other nodes may be false. See "Trust" in DESIGN.md.

// maxNamed limits how many unknown nodes, and how many removed nodes, are accepted from other nodes'
// reports. Each node stores at most this many removals.
const maxNamed = 1000

// claimReports maps each claim to the nodes that report it.
type claimReports[Claim comparable] map[Claim][]*clusterpb.FormerNode

// add records that a node, the witness, reported claim c. It counts a witness only once per claim, provided that all
// claims of one witness are added consecutively.
func (t claimReports[Claim]) add(c Claim, witness *clusterpb.FormerNode) {
	if witnesses := t[c]; len(witnesses) == 0 || witnesses[len(witnesses)-1] != witness {
		t[c] = append(witnesses, witness)
	}
}

// ranked returns the claims in descending order of their number of witnesses. A malicious node therefore cannot crowd
// out well-supported claims with false claims.
func (t claimReports[Claim]) ranked(tie func(a, b Claim) int) []Claim {
	return slices.SortedFunc(maps.Keys(t), func(a, b Claim) int { return cmp.Or(cmp.Compare(len(t[b]), len(t[a])), tie(a, b)) })
}

// newerNodes returns the nodes that appear in responses but are unknown to the state. If responses describe a node
// differently, the most common description is used.
func newerNodes(st *state.State, found []Finding) (nodes []*clusterpb.FormerNode) {
	type claim struct {
		id, addr, hostname string
		manager            bool
	}
	reports, skip := make(claimReports[claim]), revokedIn(st)
	for _, f := range found {
		named := f.Answer.GetNewerNodes()
		for _, n := range named[:min(len(named), maxNamed)] {
			_, known := st.Node(n.GetId())
			if _, err := netip.ParseAddrPort(n.GetAddr()); err == nil && !known && id.Valid(n.GetId()) {
				reports.add(claim{n.GetId(), n.GetAddr(), text.Clean(n.GetHostname(), maxName), n.GetManager()}, f.Node)
			}
		}
	}
	for _, c := range reports.ranked(func(a, b claim) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.addr, b.addr)) }) {
		if !skip[c.id] && len(nodes) < maxNamed {
			skip[c.id] = true
			nodes = append(nodes, &clusterpb.FormerNode{Id: c.id, Hostname: c.hostname, Addr: c.addr, Manager: c.manager})
		}
	}
	return nodes
}

// reportedRemovals evaluates reports of node removals that are missing from the state. Both results map a node ID to
// the node that reported its removal. The "accepted" result has the accepted reports, and the "unconfirmed" result has the
// rejected reports.
func reportedRemovals(st *state.State, c Case) (accepted, unconfirmed map[string]string) {
	reports, responding, revoked := make(claimReports[string]), make(map[string]bool), revokedIn(st)
	for _, f := range c.Found {
		if f.Answer != nil {
			responding[f.Node.GetId()] = true
		}
		named := f.Answer.GetRemovedNodes()
		for _, nodeID := range named[max(0, len(named)-maxNamed):] {
			if id.Valid(nodeID) && nodeID != c.Self && !revoked[nodeID] {
				reports.add(nodeID, f.Node)
			}
		}
	}
	// Use the role in the state, because a worker could pose as a manager by reporting that it has a raft log.
	trusted := func(witness *clusterpb.FormerNode) bool {
		n, _ := st.Node(witness.GetId())
		return n.GetRole() == role.Manager && len(reports[witness.GetId()]) == 0
	}
	accepted, unconfirmed = make(map[string]string), make(map[string]string)
	for _, nodeID := range reports.ranked(cmp.Compare) {
		witnesses, others := reports[nodeID], len(responding)
		if responding[nodeID] {
			others--
		}
		manager := slices.IndexFunc(witnesses, trusted)
		if name := nameOf(witnesses[max(manager, 0)]); len(accepted) < maxNamed && (manager >= 0 || len(witnesses) > max(1, others/2)) {
			accepted[nodeID] = name
		} else {
			unconfirmed[nodeID] = name
		}
	}
	return accepted, unconfirmed
}
