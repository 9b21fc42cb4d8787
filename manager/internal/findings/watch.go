package findings

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/internal/routetraffic"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// warmUp is how long nodes take to report their findings to a new leader, or after a restart of their daemon.
const warmUp = 20 * time.Second

// pathRecovery is how long a path may take to work after the return of a node. Behind NAT, it waits for a keepalive.
const pathRecovery = 45 * time.Second

// minProbeTime is how long a path must be broken before a node reports it.
const minProbeTime = 4 * time.Second

// Watcher follows the list for a controller that acts on the start and the end of findings. It is valid for one term,
// and is not safe for concurrent use.
type Watcher struct {
	server  *Server
	created time.Time
	// instances maps a node's ID to the daemon process that was running when the node was last part of a finding.
	instances map[string]string
	// failures has the routes that have failed in this term, by the IDs of their findings.
	failures map[string]routeFailure
}

// Snapshot is the result of [Watcher.Poll].
type Snapshot struct {
	// Findings are the confirmed findings. They must not be modified.
	Findings []*clusterpb.Finding
	// Unknown reports whether a finding that is not in Findings may nevertheless persist, or its subject does not work
	// yet. It is valid until the next poll.
	Unknown func(*clusterpb.Finding) bool
}

// Watch returns a watcher for a term that starts now.
func (s *Server) Watch() *Watcher {
	return &Watcher{server: s, created: time.Now(), instances: make(map[string]string), failures: make(map[string]routeFailure)}
}

// Poll returns the current findings. It does not wait for unresponsive nodes.
func (w *Watcher) Poll(ctx context.Context) Snapshot {
	return w.snapshot(w.server.list(w.server.recentSurvey(ctx)))
}

func (w *Watcher) snapshot(l list) Snapshot {
	if l.survey.started.Before(w.created) {
		return Snapshot{Unknown: func(*clusterpb.Finding) bool { return true }}
	}
	w.trackFailures(l)
	var confirmed []*clusterpb.Finding
	surveyed, derived := byID(l.survey.findings()), byID(l.derived)
	for _, f := range l.findings {
		n, _ := l.state.Node(f.GetSubject().GetId())
		if _, examined := l.survey.outages[outageOf(n)]; lifecycle.Down(n) && !examined {
			continue
		}
		if surveyed[finding.ID(f)] != nil && !l.survey.started.After(f.GetStartedAt().AsTime()) {
			continue // one survey may have met an election or a stalled host
		}
		if !hasLasted(f, time.Now()) || mayBeRecovering(l.state, f, l.at) || l.mayBeOutage(f) {
			continue
		}
		confirmed = append(confirmed, f)
		for _, end := range nodesOf(l.state, f) {
			w.instances[end.GetId()] = end.GetStatus().GetInstance()
		}
	}
	return Snapshot{Findings: confirmed, Unknown: func(f *clusterpb.Finding) bool {
		persists := derived[finding.ID(f)] != nil || l.isAbsorbed(f) || l.hasBrokenService(f)
		return persists || judge.AwaitsStart(l.state, f, l.at) || w.awaitsRecovery(l, f) || w.isUnknown(l, f)
	}}
}

// isAbsorbed reports whether another finding has taken the place of f. A service has one finding per key, and a
// broken path may be attributed to either end.
func (l list) isAbsorbed(f *clusterpb.Finding) bool {
	return slices.ContainsFunc(l.derived, func(other *clusterpb.Finding) bool {
		if id := other.GetSubject().GetId(); id != f.GetSubject().GetId() && (id == "" || id != f.GetPeerId()) {
			return false
		}
		isPath := f.GetKey() == finding.KeyPaths && other.GetKey() == finding.KeyPaths
		isService := f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_SERVICE &&
			f.GetKey() == other.GetKey() && other.GetSilence() == nil
		return finding.Explains(other, f) || (isPath || isService) && other.GetSeverity() == finding.SeverityError
	})
}

// hasBrokenService reports whether f is about a service that lacks tasks, or about the requests to such a service.
func (l list) hasBrokenService(f *clusterpb.Finding) bool {
	isBroken := func(svc *clusterpb.Service) bool { return !judge.Works(l.state, svc) }
	if svc, ok := l.state.Service(f.GetSubject().GetId()); ok {
		return isBroken(svc)
	}
	r := routeOf(l.state, f)
	return r != nil && slices.ContainsFunc(routetraffic.Services(l.state, r), isBroken)
}

// mayBeRecovering reports whether f is a broken path that the absence of one of its ends explains. The first report
// may follow that node's return, because it takes several failed probes.
func mayBeRecovering(st *state.State, f *clusterpb.Finding, now time.Time) bool {
	return f.GetKey() == finding.KeyPaths && f.GetStartedAt() != nil && slices.ContainsFunc(nodesOf(st, f), func(n *clusterpb.Node) bool {
		since := n.GetStatus().GetSince().AsTime()
		delay, age := f.GetStartedAt().AsTime().Sub(since), now.Sub(since).Abs()
		if isNew := since.Sub(n.GetCreatedAt().AsTime()).Abs() < warmUp; isNew {
			return delay < 0 && age < warmUp
		}
		return delay < 2*minProbeTime && age < pathRecovery
	})
}

// mayBeOutage reports whether f is a broken path that is so recent that one of its ends may yet be marked down.
func (l list) mayBeOutage(f *clusterpb.Finding) bool {
	period := clustersize.HeartbeatPeriod(spec.HeartbeatPeriod(l.state.Cluster().GetSpec()), state.NodeCount(l.state))
	// The start is from a node's clock, which may be ahead.
	return f.GetKey() == finding.KeyPaths && time.Since(f.GetStartedAt().AsTime()).Abs() < spec.HeartbeatLease*period-minProbeTime
}

func (w *Watcher) isUnknown(l list, f *clusterpb.Finding) bool {
	for _, n := range nodesOf(l.state, f) {
		restarted := n.GetStatus().GetInstance() != w.instances[n.GetId()] && time.Since(n.GetStatus().GetSince().AsTime()) < warmUp
		if !lifecycle.Well(n) || n.GetDescription().GetStopping() || restarted && f.GetKey() != finding.KeyDown {
			return true
		}
	}
	return time.Since(w.created) < warmUp || l.survey.lacksQuorum()
}

// nodesOf returns the nodes of a finding: its subject and its peer, or the node that reports the fault of a task.
func nodesOf(st *state.State, f *clusterpb.Finding) (nodes []*clusterpb.Node) {
	ids := []string{f.GetSubject().GetId(), f.GetPeerId()}
	if f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_SERVICE {
		ids = []string{f.GetKey()}
	}
	for _, id := range ids {
		if n, ok := st.Node(id); ok {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
