package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Node opens a case about a node.
func Node(st *state.State, n *clusterpb.Node, now time.Time) *Case {
	c := &Case{state: st, now: now, involvedNodes: []involvedNode{{n, subject}}}
	name := state.NodeName(st, n.GetId())
	var wanted, running int
	for t := range st.TasksOn(n.GetId()) {
		if lifecycle.Wanted(t) {
			wanted++
		}
		if lifecycle.Serving(t) && !lifecycle.Down(n) {
			running++
		}
	}
	availability := "active"
	c.findings = []finding{{cause: whypb.Cause_CAUSE_NONE, text: name + " is ready"}}
	if !lifecycle.Active(n) {
		availability = strings.ToLower(strings.TrimPrefix(n.GetSpec().GetAvailability().String(), "AVAILABILITY_"))
		c.findings = []finding{{cause: whypb.Cause_CAUSE_NODE_INACTIVE, text: name + " gets no tasks, since its availability is " + availability, node: name}}
	}
	for _, f := range failedStarts(st, n, now) {
		c.findings = append(c.findings, finding{cause: whypb.Cause_CAUSE_TASKS_FAILING, text: name + detail(f.GetCause()), node: name, args: causes.Args{}.With(f)})
	}
	c.chain.addf("status", !lifecycle.Well(n), "%s", statusOf(n, now))
	c.chain.addf("tasks", false, "%d/%d running; availability %s", running, wanted, availability)
	if taints := n.GetSpec().GetTaints(); len(taints) > 0 {
		c.chain.addf("tasks", false, "accepts only tasks of services that tolerate %s", list(taints))
	}
	return c
}

// statusOf formats a node's status, such as "down (for 5s): no heartbeat for 3s".
func statusOf(n *clusterpb.Node, now time.Time) string {
	s := n.GetStatus()
	word := strings.ToLower(strings.TrimPrefix(s.GetState().String(), "STATE_"))
	return fmt.Sprintf("%s (for %s)%s", word, formatDuration(now.Sub(cmp.Or(s.GetSince(), n.GetCreatedAt()).AsTime())), detail(s.GetMessage()))
}

// diagnoseNodes returns the faults of the relevant nodes. The "deeper" result lists the faults that are root causes of the
// symptoms visible in the cluster state. The "others" result lists the remaining faults that explain a symptom.
func (c *Case) diagnoseNodes(e Evidence, steps *chain) (deeper, others []finding) {
	var all []fault
	var healthy []string
	c.listed = NodeFindings(c.state)
	for _, p := range c.involvedNodes {
		name, report := state.NodeName(c.state, p.node.GetId()), e.Reports[p.node.GetId()]
		found := c.findingsOf(p, e)
		if p.role == subject && report.Answer != nil {
			steps.addCertificate(report.Answer)
		}
		if report.Answer == nil && len(found) == 0 {
			steps.addf("node", true, "%s could not be checked: %s", name, report.Failure.GetText())
		}
		steps.addIncomplete(name, report.Answer)
		if report.complete() && len(found) == 0 {
			healthy = append(healthy, name)
		}
		for _, f := range summarize(c.state, name, found) {
			if p.role == suspect && causes.Explain(f.cause).Disables {
				deeper = append(deeper, f.finding)
			}
			f.harmless = p.role != subject && !c.explainsSymptom(f, found)
			all = append(all, f)
		}
	}
	others = steps.addFaults(all)
	if slices.Sort(healthy); len(healthy) > 0 {
		steps.addf("probes", false, "no relevant fault in runtime, disk, clock, mesh or network of %s", list(healthy))
	}
	if c.skipped {
		steps.addf("probes", false, "only %d nodes were checked; check others with muster node why", maxProbed)
	}
	return deeper, others
}

// findingsOf returns the faults of a node that are relevant to the case.
func (c *Case) findingsOf(p involvedNode, e Evidence) []*whypb.Finding {
	report := e.Reports[p.node.GetId()]
	if report.Answer == nil && (p.role == subject || !lifecycle.Connected(p.node)) {
		silence := ExplainSilence(p.node, report)
		if silence.GetCause() == whypb.Cause_CAUSE_DAEMON_STOPPED && isExpectedBack(p.node, causes.RebootTime, c.now) {
			silence = &whypb.Finding{Cause: silence.GetCause(), Text: silence.GetText(), Remedy: startRemedy(c.state, p.node)}
		}
		return []*whypb.Finding{silence}
	}
	// A missing response is not a fault if the node is connected and is not the node being diagnosed. A node can run
	// tasks without accepting calls.
	found := ownFindings(report.Answer)
	for _, f := range c.listed {
		// Add the listed faults that the response cannot contain: there is none, or only a peer has the evidence.
		known := slices.ContainsFunc(found, func(own *whypb.Finding) bool { return own.GetCause() == nodeCause(f) })
		if f.GetSubject().GetId() == p.node.GetId() && BreaksTraffic(f) && !known && (report.Answer == nil || !hasReported(p.node, f)) {
			found = append(found, asReport(f))
		}
	}
	if !lifecycle.Well(p.node) && !slices.ContainsFunc(found, func(f *whypb.Finding) bool { return causes.Explain(f.GetCause()).Disables }) {
		cause := whypb.Cause_CAUSE_NODE_UNWELL
		if !lifecycle.Connected(p.node) {
			cause = whypb.Cause_CAUSE_NODE_DISCONNECTED
		}
		found = append(found, &whypb.Finding{Cause: cause, Text: "the managers report it as " + statusOf(p.node, c.now)})
	}
	if skew := ClockFinding(report, e.Reports); skew != nil {
		found = append(found, skew)
	}
	return slices.DeleteFunc(found, func(f *whypb.Finding) bool { return c.peerIsGone(f, e) || !c.concerns(p.role, f) })
}

// peerIsGone reports whether a finding is merely a consequence of another node being lost.
func (c *Case) peerIsGone(f *whypb.Finding, e Evidence) bool {
	if f.GetPeerId() == "" {
		return false
	}
	peer, _ := c.state.Node(f.GetPeerId())
	return !lifecycle.Connected(peer) || e.Leader == "" && e.Reports[f.GetPeerId()].Answer == nil
}

// concerns reports whether a finding of a node with that role is relevant to the case.
func (c *Case) concerns(r role, f *whypb.Finding) bool {
	switch victim := causes.VictimOf(f.GetKey()); {
	case victim.TaskID != "": // not a fault of the node
		return false
	case r == subject:
		return true
	case victim.IsWorkload() && f.GetKey() != c.victimKey():
		return false
	}
	kind := causes.Explain(f.GetCause())
	crossesNodes := c.isPublished() || len(c.service.GetSpec().GetTask().GetNetworks()) > 0
	if f.GetIncidental() || kind.Incidental {
		return false
	}
	switch kind.Breaks {
	case causes.ForwardedTraffic:
		return true
	case causes.OverlayTraffic:
		return crossesNodes
	case causes.PortTraffic:
		return len(f.GetPorts()) == 0 && crossesNodes ||
			slices.ContainsFunc(c.service.GetPorts(), func(p *clusterpb.Port) bool { return slices.Contains(f.GetPorts(), port.Of(p).String()) })
	case causes.RouteTraffic:
		return len(c.routes)+len(c.service.GetSpec().GetRoutes()) > 0
	case causes.WakeTraffic:
		return autoscale.OnDemand(c.service)
	default:
		return r != entry
	}
}

// explainsSymptom reports whether a relevant fault may be the verdict about a service or task: it keeps a task from
// running on that node, or a probe has shown that it breaks the service's traffic. found has the fault's findings.
func (c *Case) explainsSymptom(f fault, found []*whypb.Finding) bool {
	kind := causes.Explain(f.cause)
	isStalled := func(own finding) bool { return own.node == f.node && causes.Explain(own.cause).Verdict != verdictOK }
	switch {
	case kind.Disables && slices.ContainsFunc(c.findings, isStalled):
		return true
	case c.findings[0].cause == whypb.Cause_CAUSE_DEPENDENCY:
		return false
	case kind.Breaks == causes.PortTraffic:
		return slices.ContainsFunc(found, func(one *whypb.Finding) bool { return one.GetCause() == f.cause && len(one.GetPorts()) > 0 })
	}
	return kind.Breaks != causes.NoTraffic
}

// Worker builds a worker's self-diagnosis without any cluster state. managers maps each manager
// address to the connection failure, or to nil on success.
func Worker(name string, own *whypb.ExamineResponse, managers map[string]*whypb.Finding) *whypb.WhyResponse {
	var steps chain
	lost := &whypb.Finding{Cause: whypb.Cause_CAUSE_NODE_DISCONNECTED, Text: "it cannot reach any manager"}
	reached := false
	for _, addr := range slices.Sorted(maps.Keys(managers)) {
		failure := managers[addr]
		steps.addf("managers", failure != nil, "%s", cmp.Or(failure.GetText(), addr+" answers"))
		reached = reached || failure == nil
		if c := failure.GetCause(); c == whypb.Cause_CAUSE_CERTIFICATE_REFUSED || c == whypb.Cause_CAUSE_CLOCK_SKEW {
			lost = failure
		}
	}
	found := ownFindings(own)
	if !reached {
		found = append(found, lost)
	}
	steps.addCertificate(own)
	steps.addIncomplete(name, own)
	faults := steps.addFaults(summarize(state.NewState(), name, found))
	well := finding{cause: whypb.Cause_CAUSE_NONE, text: name + " passes its own checks; run this command on a manager for more"}
	return buildResponse(append(faults, well), steps, "", "")
}
