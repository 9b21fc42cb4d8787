package findings

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/role"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxClocks is the number of workers with a correct clock, and also with a skewed one, that a survey checks.
	maxClocks = 4
	// clockTimeout keeps an unresponsive worker from delaying the survey.
	clockTimeout = time.Second
	// maxSetback exceeds the correction of a wrong time zone.
	maxSetback = 24 * time.Hour
)

// clockCheck is the latest check of a worker's clock. skew is nil if the clock is correct.
type clockCheck struct {
	at     time.Time
	skew   *clusterpb.Finding
	silent bool // the worker has not responded in time, so it is examined like a down node
}

// checkClocks compares the clocks of the least recently checked workers with those of the managers.
func (s *Server) checkClocks(ctx context.Context, managers judge.Evidence) map[string]clockCheck {
	st, known, clocks := s.state(), s.latestSurvey().clocks, make(map[string]clockCheck)
	if managers.Reports[managers.Self].Answer == nil {
		return known
	}
	bySkew := make(map[bool][]string)
	for n := range st.Nodes() {
		if id := n.GetId(); lifecycle.Connected(n) && n.GetRole() != role.Manager && role.Desired(n) != role.Manager {
			clocks[id] = known[id]
			skewed := known[id].skew != nil || known[id].silent
			bySkew[skewed] = append(bySkew[skewed], id)
		}
	}
	var due []string
	for _, ids := range bySkew {
		slices.SortFunc(ids, func(a, b string) int { return known[a].at.Compare(known[b].at) })
		due = append(due, ids[:min(len(ids), maxClocks)]...)
	}
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	reports := s.nodes.Examine(ctx, due)
	for _, id := range due {
		check := clockCheck{at: time.Now(), silent: reports[id].Failure != nil}
		if f := judge.ClockFinding(reports[id], managers.Reports); f != nil {
			check.skew = judge.NewFinding(judge.NodeSubject(st, id), whypb.Cause_CAUSE_CLOCK_SKEW, f.GetText())
		} else if reports[id].Answer == nil && known[id].skew != nil {
			// The amount may have changed. A large jump makes the node reject all certificates.
			check.skew = judge.NewFinding(judge.NodeSubject(st, id), whypb.Cause_CAUSE_CLOCK_SKEW, "its clock was wrong at the last check, and it no longer responds to checks")
		}
		clocks[id] = check
	}
	return clocks
}

// skews returns copies of the findings about the workers' clocks.
func (v *survey) skews() (found []*clusterpb.Finding) {
	for _, c := range v.clocks {
		if c.skew != nil {
			found = append(found, proto.CloneOf(c.skew))
		}
	}
	return found
}

// pastClock warns of a leader whose clock is far behind the cluster's history, which needs no second clock. It reads
// the times that a correction of the clock does not shift. They may be the wrong ones, so this is not an error.
func (v *survey) pastClock(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	times := []time.Time{st.Cluster().GetCreatedAt().AsTime(), st.Cluster().GetUpdatedAt().AsTime()}
	for n := range st.Nodes() {
		times = append(times, n.GetCreatedAt().AsTime())
	}
	for svc := range st.Services() {
		times = append(times, svc.GetCreatedAt().AsTime(), svc.GetUpdatedAt().AsTime())
	}
	newest := slices.MaxFunc(times, time.Time.Compare)
	isBehind := newest.Sub(now) > maxSetback && newest.Sub(st.Time) > maxSetback
	for _, m := range v.health.GetManagers() {
		if isBehind && m.GetLeader() {
			f := judge.NewFinding(judge.NodeSubject(st, m.GetId()), whypb.Cause_CAUSE_CLOCK_SKEW,
				"its clock shows "+now.UTC().Format(time.DateOnly)+", but the cluster has a change from "+newest.Format(time.DateOnly))
			f.Key = "history"
			finding.Rate(f, finding.Unproven)
			f.Remedy += " If the clock is right: muster findings silence clock-skew " + m.GetHostname() + " --reason corrected"
			found = append(found, f)
		}
	}
	return found
}

// unreachableWorkers warns of the workers that have a session, but accept no calls from this manager.
func (v *survey) unreachableWorkers(st *state.State) (found []*clusterpb.Finding) {
	for id, c := range v.clocks {
		n, _ := st.Node(id)
		hasSession := lifecycle.Well(n) && !n.GetDescription().GetStopping()
		if failure := v.outages[outageOf(n)].report.Failure; c.silent && failure != nil && hasSession {
			f := judge.NewFinding(judge.NodeSubject(st, id), whypb.Cause_CAUSE_NODE_UNREACHABLE, "it has a session, but accepts no calls: "+failure.GetText())
			f.Key = finding.KeyDown
			finding.Rate(f, finding.StillWorks)
			f.Remedy = "Let the managers connect to its control port. Until then, exec, cp and the diagnosis of this node fail."
			found = append(found, f)
		}
	}
	return found
}
