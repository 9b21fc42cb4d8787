package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/raftstore"
)

// Refusal returns a preview's rejection as a FailedPrecondition error, or nil.
func Refusal(p *recoverypb.Preview) error {
	if p.GetRefusal() == "" {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(p.GetRefusal())
}

func hasLog(a *recoverypb.ProbeResponse) bool { return a.GetTerm() > 0 }

// compareLogs orders logs by epoch first, and then in the same way as a raft election.
func compareLogs(a, b *recoverypb.ProbeResponse) int {
	return cmp.Or(cmp.Compare(a.GetEpoch(), b.GetEpoch()), cmp.Compare(a.GetTerm(), b.GetTerm()), cmp.Compare(a.GetIndex(), b.GetIndex()))
}

// assess determines which data is lost, and whether there is a better option than this recovery.
func (p *planner) assess() {
	var managers []Finding // responding and not outdated; longest log first
	for _, f := range p.Found {
		counts := p.removals[f.Node.GetId()] == "" || f.Answer.GetHasLeader()
		if hasLog(f.Answer) && counts && f.Answer.GetEpoch() >= p.state.Cluster().GetRecovery().GetEpoch() {
			managers = append(managers, f)
		}
	}
	slices.SortStableFunc(managers, func(a, b Finding) int { return compareLogs(b.Answer, a.Answer) })
	if p.Own == nil {
		p.assessRestore(managers)
	} else {
		p.assessRecover(managers)
	}
	if p.Preview.GetRefusal() != "" {
		p.Preview.Refusal += ", or add --force to continue anyway"
	}
}

func (p *planner) assessRestore(managers []Finding) {
	if len(managers) == 0 {
		if rehearsal.Of(p.state.Cluster()) != nil && !p.Isolated {
			p.Preview.Refusal = "this is a backup of a rehearsal, without the backup schedule and the receivers: restore a backup of the original"
		}
		if n := p.rejectingNode(); n != nil {
			p.Preview.Refusal = fmt.Sprintf("%s does not trust the CA of this backup, which was probably rotated since: restore a later backup", nameOf(n))
		}
		return
	}
	best := managers[0]
	if best.Answer.GetIndex() > p.Kept {
		p.Longest = best.Node
	}
	p.Preview.Refusal = fmt.Sprintf(`the cluster still has manager %s, without a quorum: run "muster swarm recover" there to keep its state`, nameOf(best.Node))
	if i := slices.IndexFunc(managers, hasLeader); i >= 0 {
		p.Preview.Refusal = fmt.Sprintf("the cluster still works, with manager %s: add --isolated to inspect a copy, or --rehearse to run one", nameOf(managers[i].Node))
	}
}

// rejectingNode returns a node that is up and rejects the recovering manager, or nil. That node will not
// follow this manager, and may be part of a working cluster.
func (p *planner) rejectingNode() *clusterpb.FormerNode {
	for _, f := range p.Found {
		if errdefs.IsPermissionDenied(f.Err) && !call.IsUnknownMethod(f.Err) && p.removals[f.Node.GetId()] == "" {
			return f.Node
		}
	}
	return nil
}

func hasLeader(f Finding) bool { return f.Answer.GetHasLeader() }

func (p *planner) assessRecover(managers []Finding) {
	voters, responding := 0, 0
	for _, m := range p.Members {
		if m.Voter {
			voters++
		}
		if m.Voter && (m.ID == p.Self || slices.ContainsFunc(managers, func(f Finding) bool { return f.Node.GetId() == m.ID })) {
			responding++
		}
	}
	quorum := raftstore.Quorum(voters)
	if len(managers) > 0 && compareLogs(managers[0].Answer, p.Own) > 0 {
		p.Longest = managers[0].Node
	}
	ahead := slices.ContainsFunc(p.Preview.GetNodes(), (*recoverypb.NodeReport).GetAhead)
	// Every acknowledged write reached a quorum. If the unresponsive voters alone do not form a quorum,
	// at least one responding voter has each write.
	p.Preview.Complete = p.Longest == nil && !ahead && voters-responding < quorum

	later := slices.IndexFunc(p.Found, func(f Finding) bool { return f.Answer.GetEpoch() > p.state.Cluster().GetRecovery().GetEpoch() })
	switch {
	case later >= 0:
		p.Preview.Refusal = fmt.Sprintf("%s has joined a later recovery of the cluster: "+
			"wait until the recovered manager notifies this manager to rejoin", nameOf(p.Found[later].Node))
	case p.Own.GetHasLeader() || responding >= quorum || slices.ContainsFunc(managers, hasLeader):
		p.Preview.Refusal = `the cluster has a quorum: remove lost managers with "muster node rm --force"`
	case p.Longest != nil:
		p.Preview.Refusal = fmt.Sprintf(`manager %s has a longer log than this one: run "muster swarm recover" there`, nameOf(p.Longest))
	case p.rejectingNode() != nil:
		p.Preview.Refusal = fmt.Sprintf(`%s rejects this manager, which was probably removed or demoted: see "muster node ls" on another manager`,
			nameOf(p.rejectingNode()))
	}
}
