package findings

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
)

// warmUp is how long nodes take to report their findings to a new leader, or after a restart of their daemon.
const warmUp = 20 * time.Second

// Watcher follows the list for a controller that acts on the start and the end of findings. It is valid for one term,
// and is not safe for concurrent use.
type Watcher struct {
	server  *Server
	created time.Time
	// codes maps each current incident to the code with which it started.
	codes map[string]string
	// instances maps a node's ID to the daemon process that was running when the node was last part of a finding.
	instances map[string]string
}

// Snapshot is the result of [Watcher.Poll].
type Snapshot struct {
	// Findings are the confirmed findings. They must not be modified.
	Findings []*clusterpb.Finding
	// Unknown reports whether a finding that is not in Findings may nevertheless persist. It is valid until the next poll.
	Unknown func(*clusterpb.Finding) bool
}

// Watch returns a watcher for a term that starts now.
func (s *Server) Watch() *Watcher {
	return &Watcher{server: s, created: time.Now(), instances: make(map[string]string)}
}

// Poll returns the current findings. It does not wait for unresponsive nodes.
func (w *Watcher) Poll(ctx context.Context) Snapshot {
	l := w.server.list(w.server.recentSurvey(ctx))
	if l.survey.started.Before(w.created) {
		return Snapshot{Unknown: func(*clusterpb.Finding) bool { return true }}
	}
	var confirmed []*clusterpb.Finding
	surveyed, codes := byID(l.survey.findings()), make(map[string]string)
	for _, f := range l.findings {
		n, _ := l.state.Node(f.GetSubject().GetId())
		if _, examined := l.survey.outages[outageOf(n)]; lifecycle.Down(n) && !examined {
			continue
		}
		if surveyed[finding.ID(f)] != nil && !l.survey.started.After(f.GetStartedAt().AsTime()) {
			continue // one survey may have met an election or a stalled host
		}
		if code, ok := w.codes[incident(f)]; ok && code != f.GetCode() {
			f = proto.CloneOf(f)
			f.Code = code
		}
		codes[incident(f)] = f.GetCode()
		confirmed = append(confirmed, f)
		for _, end := range l.nodesOf(f) {
			w.instances[end.GetId()] = end.GetStatus().GetInstance()
		}
	}
	w.codes = codes
	return Snapshot{Findings: confirmed, Unknown: func(f *clusterpb.Finding) bool { return w.isUnknown(l, f) }}
}

// incident is like [finding.ID], but equates the codes between which one problem alternates. A down host refuses
// connections while it boots, and the lifetime of a crashing process varies.
func incident(f *clusterpb.Finding) string {
	switch cause := finding.CauseOf(f.GetCode()); {
	case f.GetKey() == finding.KeyDown, cause == whypb.Cause_CAUSE_CRASH_LOOP, cause == whypb.Cause_CAUSE_EXITS_AT_ONCE, cause == whypb.Cause_CAUSE_EXITED:
		return f.GetSubject().GetId() + "/" + f.GetKey()
	default:
		return finding.ID(f)
	}
}

func (w *Watcher) isUnknown(l list, f *clusterpb.Finding) bool {
	for _, n := range l.nodesOf(f) {
		restarted := n.GetStatus().GetInstance() != w.instances[n.GetId()] && time.Since(n.GetStatus().GetSince().AsTime()) < warmUp
		if !lifecycle.Connected(n) || n.GetDescription().GetStopping() || restarted && f.GetKey() != finding.KeyDown {
			return true
		}
	}
	return time.Since(w.created) < warmUp || l.survey.lacksQuorum()
}

// nodesOf returns the subject and the peer of a finding, as far as they are nodes of the cluster.
func (l list) nodesOf(f *clusterpb.Finding) (nodes []*clusterpb.Node) {
	for _, id := range []string{f.GetSubject().GetId(), f.GetPeerId()} {
		if n, ok := l.state.Node(id); ok {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
