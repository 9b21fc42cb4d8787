package judge

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/internal/host/diskspace"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// ClusterSubject returns the subject of the findings about the cluster itself.
func ClusterSubject(st *state.State) *clusterpb.FindingSubject {
	return &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_CLUSTER, Id: st.Cluster().GetId(), Name: "cluster"}
}

// NodeSubject returns the subject of a node's findings.
func NodeSubject(st *state.State, nodeID string) *clusterpb.FindingSubject {
	return &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_NODE, Id: nodeID, Name: state.NodeName(st, nodeID)}
}

// Outage returns the finding of a node that is down. The report is the zero value if the node was not examined.
func Outage(st *state.State, n *clusterpb.Node, r Report, now time.Time) *clusterpb.Finding {
	cause, text := whypb.Cause_CAUSE_NODE_UNREACHABLE, "it is down"+detail(n.GetStatus().GetMessage())
	isExpected := isExpectedBack(n, causes.RebootTime, now)
	switch stop := announcedStop(n); {
	case isExpected: // a probe would find the host at some stage of its shutdown or boot
		cause, text = stop.GetCause(), stop.GetText()
	case stop != nil && !r.showsDaemon():
		cause, text = stop.GetCause(), stop.GetText()+", and it has not returned within "+formatDuration(causes.RebootTime)
	case r.Failure.GetCause() == whypb.Cause_CAUSE_NODE_DISCONNECTED:
		cause, text = r.Failure.GetCause(), r.Failure.GetText()
	case r.Answer != nil || r.Failure != nil:
		c := Case{state: st, now: now}
		faults := summarize(st, "", c.findingsOf(involvedNode{n, subject}, Evidence{Reports: map[string]Report{n.GetId(): r}}))
		cause = whypb.Cause_CAUSE_NODE_DISCONNECTED
		if len(faults) > 0 && faults[0].cause != cause {
			cause, text = faults[0].cause, text+"; "+faults[0].firstText
		}
	}
	f := NewFinding(NodeSubject(st, n.GetId()), cause, text)
	f.Key, f.StartedAt = causes.KeyDown, n.GetStatus().GetSince()
	lines := remedies(finding{cause: cause, node: f.GetSubject().GetName()}, "", "")
	if cause == whypb.Cause_CAUSE_DAEMON_STOPPED && announcedStop(n) != nil {
		lines = []string{startRemedy(st, n), lines[len(lines)-1]}
	}
	at := len(lines)
	if isAbsence(cause) {
		at-- // the node's removal brings no data back
	}
	causes.Rate(f, causes.Expected.If(isExpected || isOutOfService(n)))
	if isExpected {
		lines = lines[:at]
	}
	if remedy := r.Failure.GetRemedy(); remedy != "" && cause == r.Failure.GetCause() {
		lines, at = []string{remedy}, 1
	}
	if advice := addCopies(f, st, state.DataOn(st, n), f.GetSubject().GetName(), now); advice != "" {
		lines = slices.Insert(lines, at, advice)
	}
	f.Remedy = causes.JoinRemedies(lines)
	return f
}

// NodeFindings returns the findings that the connected nodes report, with the broken paths attributed to their sources,
// and the faults inside tasks to their services.
func NodeFindings(st *state.State) (found []*clusterpb.Finding) {
	var paths []*clusterpb.Finding
	active := silence.Active(state.Silences(st), st.Time)
	for n := range st.Nodes() {
		if !isPresent(n) {
			continue
		}
		for _, f := range underServices(st, n, reportedBy(st, n)) {
			if f.GetPeerId() == "" {
				f.Silence = active.Find(f) // it then explains fewer paths
				found = append(found, f)
			} else if peer, _ := st.Node(f.GetPeerId()); isPresent(peer) {
				paths = append(paths, f)
			}
		}
	}
	return append(found, foldPaths(st, unexplained(rateClosedPorts(st, paths), found))...)
}

func isPresent(n *clusterpb.Node) bool {
	return lifecycle.Connected(n) && !n.GetDescription().GetStopping()
}

// hasReported reports whether a listed finding comes from its subject n, rather than from the peers of n.
func hasReported(n *clusterpb.Node, f *clusterpb.Finding) bool {
	return f.GetPeerId() == "" || slices.ContainsFunc(n.GetDescription().GetFindings(), func(own *clusterpb.Finding) bool { return own.GetCode() == f.GetCode() })
}

// reportedBy returns copies of a node's findings. If only texts are stored, it derives findings from those.
func reportedBy(st *state.State, n *clusterpb.Node) (found []*clusterpb.Finding) {
	d := n.GetDescription()
	for _, f := range d.GetFindings() {
		found = append(found, proto.CloneOf(f))
	}
	var troubles, warnings []string
	if len(found) == 0 {
		troubles, warnings = d.GetTroubles(), d.GetWarnings()
	}
	if len(d.GetTroubles()) == 0 && !lifecycle.Well(n) { // the leader has set the status
		troubles = []string{n.GetStatus().GetMessage()}
	}
	for i, text := range slices.Concat(troubles, warnings) {
		disabling := i < len(troubles)
		f := NewFinding(NodeSubject(st, n.GetId()), classify(text, disabling), text)
		f.Key, _, _ = strings.Cut(text, ": ")
		if disabling {
			f.StartedAt = n.GetStatus().GetSince()
		}
		found = append(found, f)
	}
	return found
}

// classify returns the cause of a node condition that is stored only as text, by an older node or in state format 3.
func classify(text string, disabling bool) whypb.Cause {
	switch check, _, _ := strings.Cut(text, ": "); {
	case disabling && strings.Contains(text, "no space left on device"):
		return whypb.Cause_CAUSE_DISK_FULL
	case disabling && check == "containerd" && strings.Contains(text, "not respond"):
		return whypb.Cause_CAUSE_CONTAINERD_HUNG
	case check == "data plane":
		return whypb.Cause_CAUSE_DATA_PLANE_FAILED
	case check == "DNS":
		return whypb.Cause_CAUSE_DNS_FAILED
	case check == "network":
		return whypb.Cause_CAUSE_SUBNET_CONFLICT
	case disabling:
		return whypb.Cause_CAUSE_NODE_UNWELL
	case strings.HasPrefix(text, check+": has not responded"): // the check has timed out
	case check == diskspace.Check:
		return whypb.Cause_CAUSE_DISK_PRESSURE
	case check == "tunnel" && strings.Contains(text, "path MTU"): // tasks adapt to a small path MTU
	case slices.Contains([]string{"firewall", "tunnel", "routing", "encrypted networks", "HTTP proxy"}, check):
		return whypb.Cause_CAUSE_NETWORK_FAULT
	}
	return whypb.Cause_CAUSE_NODE_WARNING
}

// DisablesNode reports whether a node's finding keeps the node from running tasks.
func DisablesNode(f *clusterpb.Finding) bool { return causes.Explain(nodeCause(f)).Disables }

// BreaksTraffic reports whether a finding is an error in a node's data path.
func BreaksTraffic(f *clusterpb.Finding) bool {
	isOfTask := f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_SERVICE || causes.VictimOf(f.GetKey()).TaskID != ""
	if f.GetSeverity() != causes.SeverityError || f.GetKey() == causes.KeyDown || isOfTask {
		return false
	}
	cause := nodeCause(f) // a task that does not listen is a fault of its service
	return f.GetPeerId() != "" || causes.Explain(cause).Breaks != causes.NoTraffic && cause != whypb.Cause_CAUSE_NOT_LISTENING
}

// Warnings describes the findings that will break the traffic of services, for the response to a write.
func Warnings(st *state.State, services ...*clusterpb.Service) (lines []string) {
	active := silence.Active(state.Silences(st), st.Time)
	for _, f := range NodeFindings(st) {
		breaks := func(svc *clusterpb.Service) bool {
			n, _ := st.Node(f.GetSubject().GetId())
			constraints, _ := constraint.ParseAll(svc.GetSpec().GetTask().GetPlacement().GetConstraints()) // validated with the spec
			c := Case{service: svc}
			involved := c.isPublished() || lifecycle.TakesTasks(n) && constraint.MatchAll(constraints, n)
			return involved && c.concerns(host, asReport(f))
		}
		if len(lines) < maxListed && active.Find(f) == nil && BreaksTraffic(f) && slices.ContainsFunc(services, breaks) {
			// The node's own text is omitted, because it may name the tasks of other teams.
			lines = append(lines, "node "+f.GetSubject().GetName()+" has a fault that breaks the traffic of tasks: "+
				cmp.Or(causes.KindOf(f).Title, "unknown")+" ("+f.GetCode()+`); for the remedy, run "muster findings"`)
		}
	}
	return lines
}

// isPublished reports whether clients reach the service through every node.
func (c *Case) isPublished() bool {
	return slices.ContainsFunc(c.service.GetPorts(), port.IsMeshed) || len(c.service.GetSpec().GetRoutes()) > 0
}

// asReport converts an entry of the list to the form in which an examined node reports it.
func asReport(f *clusterpb.Finding) *whypb.Finding {
	return &whypb.Finding{Cause: nodeCause(f), Text: f.GetCause(), PeerId: f.GetPeerId(), Key: f.GetKey()}
}

// nodeCause returns the cause of a node's finding. The result has a depth, even if the node has a newer version.
func nodeCause(f *clusterpb.Finding) whypb.Cause {
	if cause := causes.CauseOf(f.GetCode()); causes.Explain(cause).Depth > 0 {
		return cause
	}
	return whypb.Cause_CAUSE_NODE_WARNING
}
