package findings

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/manager/internal/silences"
	"github.com/muster/muster/manager/internal/volume/backup"
	"github.com/muster/muster/manager/internal/volume/split"
	"github.com/muster/muster/manager/internal/volume/testrun"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// list holds the findings at one time, and the inputs from which they were derived.
type list struct {
	state  *state.State
	survey *survey
	at     time.Time
	cost   time.Duration
	cover  silences.Cover

	// derived has all findings. The field "findings" omits those whose delay has not passed, and those that another explains.
	derived, findings []*clusterpb.Finding
}

// next returns the list that follows l.
func (l list) next(st *state.State, v *survey, now time.Time) list {
	found := inRehearsal(st, derive(st, v, now))
	found = slices.DeleteFunc(found, func(f *clusterpb.Finding) bool { // the client of a one-off job reports its failure
		svc, _ := st.Service(f.GetSubject().GetId())
		return oneoff.Source(svc.GetSpec()) != ""
	})
	cover := silences.NewCover(st, found, now)
	for _, f := range found {
		f.Silence = cover.Of(f)
		if mayBeRecovering(st, f, now) {
			finding.Rate(f, finding.Expected)
			f.Cause += "; a node has just reconnected, so this may be out of date"
		}
	}
	slices.SortStableFunc(found, func(a, b *clusterpb.Finding) int {
		return cmp.Or(
			cmp.Compare(b.GetSeverity(), a.GetSeverity()), cmp.Compare(a.GetSubject().GetKind(), b.GetSubject().GetKind()),
			cmp.Compare(a.GetSubject().GetName(), b.GetSubject().GetName()),
		)
	})
	earlier := byID(l.derived)
	var due []*clusterpb.Finding
	for _, f := range found {
		if f.GetStartedAt() == nil || hasLasted(f, now) {
			due = append(due, f)
		}
		// The state forgets the first exits of a crash loop, so an earlier list has the better start time. After a long
		// gap, however, that list may describe a previous occurrence.
		if f.GetStartedAt() == nil || now.Sub(l.at) < maxAge {
			f.StartedAt = cmp.Or(earlier[finding.ID(f)].GetStartedAt(), f.GetStartedAt(), timestamppb.New(now))
		}
	}
	return list{state: st, survey: v, at: now, cover: cover, derived: found, findings: finding.Fold(due)}
}

// hasLasted reports whether the delay of a finding's kind has passed. The start may be from a clock that is ahead.
func hasLasted(f *clusterpb.Finding, now time.Time) bool {
	return now.Sub(f.GetStartedAt().AsTime()).Abs() >= finding.KindOf(f).Delay
}

// derive returns the findings of all sources.
func derive(st *state.State, v *survey, now time.Time) []*clusterpb.Finding {
	if v.lacksQuorum() { // the state may be stale
		found := v.findings()
		for _, f := range found {
			f.Remedy = finding.RemedyWithoutQuorum(f)
		}
		surveyed := byID(found)
		for _, f := range v.own {
			if surveyed[finding.ID(f)] == nil {
				found = append(found, proto.CloneOf(f))
			}
		}
		return found
	}
	nodes := judge.NodeFindings(st)
	for n := range st.Nodes() {
		if lifecycle.Down(n) {
			nodes = append(nodes, judge.Outage(st, n, v.outages[outageOf(n)].report, now))
		}
	}
	nodes = append(nodes, v.pastClock(st, now)...)
	judge.NameStranded(st, nodes, now)
	reported := byID(nodes)
	managers := slices.DeleteFunc(v.findings(), func(f *clusterpb.Finding) bool {
		// A manager that is down or unwell has a finding with the cause. One that restarts, or has just done so, needs none.
		n, _ := st.Node(f.GetSubject().GetId())
		if f.GetKey() == finding.KeyDown && hasVanished(st, n) {
			return false
		}
		return reported[finding.ID(f)] != nil ||
			f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_NODE && (!lifecycle.Well(n) || n.GetStatus().GetSince().AsTime().After(v.started))
	})
	return slices.Concat(nodes, managers, protectionFindings(st, now), split.Findings(st), v.skews(), v.unreachableWorkers(st),
		v.withRefusals(st, judge.ServiceFindings(st, now), now),
		judge.StartFindings(st, now), judge.RouteFindings(st, now), receiverFindings(st),
		judge.ExcuseBackups(st, backup.Findings(st, now), now), restoreFindings(st), standbyFindings(st, now), judge.TrafficFindings(st, v.routes.traffic, now),
		failoverFindings(st, now), testrun.Findings(st), crowdingFindings(st, now), affinityFindings(st), credentialFindings(st, now), imageFindings(st))
}

// hasVanished reports whether a node has lost its session without notice, but is not marked down yet. An older state
// format does not record the notice.
func hasVanished(st *state.State, n *clusterpb.Node) bool {
	mayBePlanned := n.GetStatus().GetAnnounced() || n.GetDescription().GetStopping() || !feature.AutomaticFailover.In(st.Cluster())
	return n.GetStatus().GetState() == clusterpb.NodeStatus_STATE_DISCONNECTED && !mayBePlanned
}

// findings returns copies of the findings of the managers' health check.
func (v *survey) findings() (found []*clusterpb.Finding) {
	for _, p := range v.health.GetProblems() {
		if f := p.GetFinding(); f != nil {
			found = append(found, proto.CloneOf(f))
		}
	}
	return found
}

func (v *survey) lacksQuorum() bool {
	return slices.ContainsFunc(v.findings(), func(f *clusterpb.Finding) bool { return finding.CauseOf(f.GetCode()) == whypb.Cause_CAUSE_NO_QUORUM })
}

func byID(found []*clusterpb.Finding) map[string]*clusterpb.Finding {
	index := make(map[string]*clusterpb.Finding, len(found))
	for _, f := range found {
		index[finding.ID(f)] = f
	}
	return index
}
