package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/writer"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// disconnectedLimit is how long a node may be without a session before that is a finding. An election takes less.
const disconnectedLimit = 10 * time.Second

// startChecks starts the checks that run with or without a membership.
func (n *Node) startChecks(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, w := range []*trouble.Watch{n.cfg.Troubles, n.isolation} {
		running.Go(func() { _ = w.Run(ctx) }) // it never fails
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// memberChecks returns the checks of a member's cluster components.
func (m *member) memberChecks() *trouble.Watch {
	check := func(name string, cause whypb.Cause, look func(context.Context) error) trouble.Check {
		return trouble.Check{Name: name, Look: look, Cause: cause, Warning: true, Before: trouble.Doctor}
	}
	return trouble.New(m.log,
		check("gossip", whypb.Cause_CAUSE_GOSSIP_FAILED, m.gossip.check),
		check("probe", whypb.Cause_CAUSE_NODE_WARNING, m.followUp.Look),
		check("promotion", whypb.Cause_CAUSE_PROMOTION_FAILED, m.roles.check),
		check("keys", whypb.Cause_CAUSE_REKEY_FAILED, failOn(m.guard.keeper.Warnings)),
		check("raft", whypb.Cause_CAUSE_STATE_DIVERGED, failOn(m.guard.watcher.Warnings)),
		check("standby", whypb.Cause_CAUSE_STANDBY_ORPHANED, volumes.Local{Store: m.machine.Volumes}.ForeignStandbys),
		check("staging", whypb.Cause_CAUSE_STAGING_SPACE_LOW, volumes.Local{Store: m.machine.Volumes}.StagingSpace),
		check("lease", whypb.Cause_CAUSE_VOLUME_LEASE_EXPIRED, func(context.Context) error { return worker.LeaseTrouble(m.worker) }),
	)
}

// failOn returns a probe that fails while there are warnings.
func failOn(warnings func() []string) func(context.Context) error {
	return func(context.Context) error {
		if list := warnings(); len(list) > 0 {
			return errors.New(strings.Join(list, "; "))
		}
		return nil
	}
}

// newIsolationWatch detects that the node is cut off from its cluster. The result is not sent to the managers, because
// it would arrive only when it is outdated.
func newIsolationWatch(n *Node) *trouble.Watch {
	return trouble.New(n.log, trouble.Check{Name: "cluster", Before: trouble.Status, Look: func(ctx context.Context) error {
		if cause, err := n.checkMembership(ctx); err != nil {
			return &finding.Error{Cause: cause, Text: err.Error() + n.member.Load().blockedWriters()}
		}
		return nil
	}})
}

// blockedWriters returns a suffix that names a volume whose writers need a leader, or "". m may be nil.
func (m *member) blockedWriters() string {
	if m == nil {
		return ""
	}
	copies := m.machine.Volumes.Users.Copies()
	for _, name := range slices.Sorted(maps.Keys(copies)) {
		if refused := writer.Check(writer.Start{Writes: []writer.Copy{copies[name]}}); refused.Reason != "" && !refused.Final {
			return "; " + refused.Reason
		}
	}
	return ""
}

func (n *Node) checkMembership(ctx context.Context) (whypb.Cause, error) {
	m, halt := n.member.Load(), n.halted.err()
	switch {
	case call.IsLocked(halt):
		return whypb.Cause_CAUSE_NODE_LOCKED, halt
	case halt != nil:
		return whypb.Cause_CAUSE_NODE_EXCLUDED, halt
	case m == nil:
		return 0, nil
	case m.condition() != nil:
		return m.blameClock(ctx, whypb.Cause_CAUSE_CERTIFICATE_EXPIRED, m.condition())
	case m.worker.Refusal() != nil:
		return whypb.Cause_CAUSE_NODE_EXCLUDED, m.worker.Refusal()
	case m.worker.DisconnectedFor() < disconnectedLimit:
		return 0, nil
	case m.store != nil:
		if leader, _ := m.store.Leader(); leader == "" {
			return m.blameClock(ctx, whypb.Cause_CAUSE_NO_QUORUM, errors.New("this manager has no leader"))
		}
	}
	return whypb.Cause_CAUSE_NODE_DISCONNECTED, fmt.Errorf("this node has no session with a manager (%s)", formatAddrs(m.managers()))
}

// failuresOf returns all of the node's failures, after it has repeated the checks for an occasion.
func (n *Node) failuresOf(ctx context.Context, o trouble.Occasion) []trouble.Failure {
	n.cfg.Troubles.Recheck(ctx, o)
	return slices.Concat(n.cfg.Troubles.Failures(), n.isolation.Recheck(ctx, trouble.Status))
}

func (n *Node) findingsOf(failures []trouble.Failure) []*clusterpb.Finding {
	var nodeID string
	if m := n.member.Load(); m != nil {
		nodeID = m.identity().NodeID
	}
	return trouble.Findings(nodeID, n.cfg.Name, failures)
}

// surveyedFindings returns the findings about a manager that come from the survey of all managers. The other findings
// about it in the cluster's list are older copies of its own.
func (m *member) surveyedFindings(ctx context.Context) []*clusterpb.Finding {
	if m.manager == nil {
		return nil
	}
	surveyed := []whypb.Cause{
		whypb.Cause_CAUSE_CLOCK_SKEW, whypb.Cause_CAUSE_CERTIFICATE_EXPIRING, whypb.Cause_CAUSE_MANAGER_DISK,
		whypb.Cause_CAUSE_MANAGER_LAGGING, whypb.Cause_CAUSE_ROLE_CHANGE_STUCK,
	}
	r, _ := m.manager.Findings().ListFindings(ctx, &whypb.ListFindingsRequest{Quick: true}) // a quick list never fails
	return slices.DeleteFunc(r.GetFindings(), func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetId() != m.identity().NodeID || !slices.Contains(surveyed, finding.CauseOf(f.GetCode()))
	})
}

// Diagnose returns the node's findings. On a member, it also compares the kernel with the desired state, and runs the
// probes that cost too much to run all the time.
func (l *Local) Diagnose(ctx context.Context, _ *nodepb.DiagnoseRequest) (resp *nodepb.DiagnoseResponse, err error) {
	resp = &nodepb.DiagnoseResponse{}
	var probed []*whypb.Finding
	var surveyed []*clusterpb.Finding
	if m := l.Node.member.Load(); m != nil {
		if resp.Differences, probed, err = m.diagnosisServer().Diagnose(ctx); err != nil {
			return nil, err
		}
		resp.Notes = m.settings.Exposure(l.Node.cfg.GossipPort)
		surveyed = m.surveyedFindings(ctx)
		resp.AppliedIndex, resp.Repairs = m.machine.Plane.Index(), m.machine.Plane.Repairs()
	}
	failures := l.Node.failuresOf(ctx, trouble.Any)
	isListed := func(p *whypb.Finding) bool {
		return slices.ContainsFunc(failures, func(f trouble.Failure) bool { return f.Covers(p) })
	}
	for _, p := range slices.DeleteFunc(probed, isListed) {
		failures = append(failures, trouble.Failure{Check: trouble.Check{Warning: true}, Since: time.Now(), Err: &finding.Error{
			Cause: p.GetCause(), Text: p.GetText(), Commands: p.GetCommands(), PeerID: p.GetPeerId(),
		}})
	}
	own := l.Node.findingsOf(failures)
	l.Node.markSilenced(ctx, own)
	resp.Details = slices.Concat(own, surveyed)
	for _, f := range resp.GetDetails() {
		resp.Findings = append(resp.Findings, f.GetCause())
		for _, c := range f.GetCommands() {
			if !slices.Contains(resp.GetCommands(), c) {
				resp.Commands = append(resp.Commands, c)
			}
		}
	}
	return resp, nil
}
