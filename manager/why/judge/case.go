// Package judge determines why a service, task or node does not work. It is pure. A [Case] is created from a state. It
// lists the requests to send to nodes, and builds a response from the nodes' reports. manager/why/DESIGN.md explains
// how causes are ranked.
package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/silence"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxProbed is the maximum number of nodes that probe their network for one response.
	maxProbed = 16
	// maxListed limits each list in a response: nodes, earlier tasks, additional causes.
	maxListed = 5
	// maxLines is the number of trailing log lines shown.
	maxLines = 10
)

// Case is one diagnosis, and holds the findings that were derived from the state.
type Case struct {
	state *state.State
	now   time.Time

	findings []finding
	chain    chain
	// involvedNodes are the nodes that are relevant to the diagnosis, most important first.
	involvedNodes []involvedNode
	// skipped is set if there are more relevant nodes than the case queries.
	skipped bool
	// followed is the task that the diagnosis traces, if any. The response lists the stages that this task has reached.
	followed *clusterpb.Task
	// waitsForVolume is set if a volume keeps the followed task from being placed.
	waitsForVolume bool
	// listed are the nodes' entries in the list of findings.
	listed []*clusterpb.Finding
	// service is nil in a case about a node.
	service *clusterpb.Service
	// task is set in a case about a task.
	task *clusterpb.Task
	// routes lead to the service, in a case about a service.
	routes []*clusterpb.HostRoute
	// depth is the number of dependencies between the diagnosed service and this one.
	depth int
}

// involvedNode is a node that is relevant to a case.
type involvedNode struct {
	node *clusterpb.Node
	role role
}

// role is the reason why a node is relevant. It determines which of the node's faults count.
type role int

const (
	// subject is the node being diagnosed. All its faults count.
	subject role = iota
	// suspect is a node that a task waits for or failed to start on. If a fault disables this node,
	// that fault is the root cause.
	suspect
	// host is a node that runs a task.
	host
	// entry is a node through which clients reach a published port. Only its network faults count.
	entry
)

// finding is a cause with its details.
type finding struct {
	cause whypb.Cause
	text  string
	// node is the node name used in remedies.
	node string
	// args are the other arguments of the remedies.
	args causes.Args
	// rateLimited is set if a registry rejected a request because of its rate limit. That case has
	// its own title and remedies.
	rateLimited bool
	// nodeMemory is set if a task was OOM-killed below its own limit, so that raising the limit does not help.
	nodeMemory bool
	// remedy replaces the cause's standard remedies, if it is set.
	remedy string
	// hasAffinity is set if no node fits a task that has a required affinity.
	hasAffinity bool
	// skipsPods is set for a rollout that does not complete by itself. That case has its own remedy.
	skipsPods bool
	// awaitsPromotion is set if a rollout waits for a user to promote its canaries.
	awaitsPromotion bool
	// hasDNSProvider is set for a failed order in a cluster that can solve DNS-01 challenges. That case has another remedy.
	hasDNSProvider bool
	// image is set if a built or loaded image is lost. That case has its own remedies.
	image imageLoss
}

func (f finding) summary() string {
	if f.rateLimited {
		return "registry rate limit: " + f.text
	}
	return causes.Explain(f.cause).Title + ": " + f.text
}

// worstFirst orders findings by their verdicts.
func worstFirst(a, b finding) int {
	return cmp.Compare(causes.Explain(b.cause).Verdict, causes.Explain(a.cause).Verdict)
}

// chain is the list of evidence in a response.
type chain []*whypb.Step

func (c *chain) addf(stage string, fault bool, format string, args ...any) {
	*c = append(*c, &whypb.Step{Stage: stage, Fault: fault, Text: oneLine(fmt.Sprintf(format, args...))})
}

// Evidence is the information gathered in addition to the state.
type Evidence struct {
	// Self is the ID of the responding manager. Leader is empty if that manager has no leader.
	Self, Leader string
	// Voters lists the IDs of the managers that are raft voters.
	Voters []string
	// RecentElections is the number of unplanned elections that the responding manager saw in the last 10 minutes.
	RecentElections int
	// Reports are by node id.
	Reports map[string]Report
	// Traffic has the recent requests of routes, if [Case.NeedsTraffic] is true.
	Traffic routetraffic.Traffic
	// Listed is the list of findings, in a case about a node or if there are silences. It may be nil.
	Listed []*clusterpb.Finding
}

// Report is the result of querying one node. Either Answer or Failure is set.
type Report struct {
	Answer *whypb.ExamineResponse
	// Sent and Received are the times before and after the call, on the caller's clock.
	Sent, Received time.Time
	// Failure is the reason why there is no response.
	Failure *whypb.Finding
}

func (r Report) complete() bool { return r.Answer != nil && len(r.Answer.GetIncomplete()) == 0 }

// Cluster opens a case that covers only the managers.
func Cluster(st *state.State, now time.Time) *Case {
	return &Case{state: st, now: now, findings: []finding{{cause: whypb.Cause_CAUSE_NONE, text: "the managers have a leader"}}}
}

// involve adds a node to c.involvedNodes, unless it is already listed.
func (c *Case) involve(nodeID string, r role) {
	n, ok := c.state.Node(nodeID)
	switch {
	case !ok || slices.ContainsFunc(c.involvedNodes, func(p involvedNode) bool { return p.node == n }):
	case len(c.involvedNodes) == maxProbed:
		c.skipped = true
	default:
		c.involvedNodes = append(c.involvedNodes, involvedNode{n, r})
	}
}

// Questions returns the requests to send, by node ID. It does not use e.Reports. Managers are
// queried for their clocks and, if there is no leader, to find out which managers are unreachable.
func (c *Case) Questions(e Evidence) map[string]*whypb.ExamineRequest {
	questions := map[string]*whypb.ExamineRequest{e.Self: {}}
	for _, id := range e.Voters {
		if n, _ := c.state.Node(id); e.Leader == "" || lifecycle.Connected(n) {
			questions[id] = &whypb.ExamineRequest{}
		}
	}
	for _, p := range c.involvedNodes {
		questions[p.node.GetId()] = &whypb.ExamineRequest{Probe: true}
	}
	if t := c.followed; started(t) {
		q := cmp.Or(questions[t.GetNodeId()], &whypb.ExamineRequest{})
		q.ContainerId, q.Ports = culpritID(t), listensOn(t)
		questions[t.GetNodeId()] = q
	}
	return questions
}

// Answer determines the cause and builds the response.
func (c *Case) Answer(e Evidence) *whypb.WhyResponse {
	var steps chain
	first := c.quorum(e, &steps)
	steps = append(steps, c.chain...)
	report := e.Reports[c.followed.GetNodeId()].Answer
	silent := c.listeners(report, &steps)
	deeper, others := c.diagnoseNodes(e, &steps)
	symptoms := c.symptoms(&steps)
	requests := c.failingRoutes(e.Traffic, &steps)
	found := slices.Concat(first, deeper, c.findings, silent, symptoms, others, requests, c.fullVolumes())
	listed := slices.DeleteFunc(slices.Clone(e.Listed), func(f *clusterpb.Finding) bool { return !c.involves(f) })
	if c.task == nil && causes.Explain(slices.MinFunc(found, worstFirst).cause).Verdict == verdictOK {
		found = append(found, c.listedErrors(listed)...)
	}
	resp := c.respond(found, steps)
	if resp.GetVerdict() != broken && slices.ContainsFunc(c.involvedNodes, func(p involvedNode) bool { return !e.Reports[p.node.GetId()].complete() }) {
		resp.Summary += " (not everything could be checked)"
	}
	silence.Mark(resp, listed)
	lines := report.GetLastLines()
	for _, line := range lines[max(0, len(lines)-maxLines):] {
		resp.LastLines = append(resp.LastLines, oneLine(line))
	}
	return resp
}

// respond builds the response from the findings. A node's fault that explains the main one takes its place.
func (c *Case) respond(found []finding, steps chain) *whypb.WhyResponse {
	root := c.rootCauseOf(slices.MinFunc(found, worstFirst).cause)
	if root.ofNode.text != "" {
		found, root = slices.Insert(found, 0, root.ofNode), rootCause{}
	}
	resp := buildResponse(found, steps, c.service.GetSpec().GetName(), c.insteadOfRollback())
	if root.text != "" {
		resp.Summary, resp.Remedies = oneLine(resp.GetSummary()+root.text), root.remedies
		return resp
	}
	resp.Remedies = append(c.withRollback(resp.GetCause(), forOwner(resp.GetRemedies(), c.service)), c.volumeRemedies(resp.GetCause())...)
	return resp
}

// buildResponse builds a response from findings, which must not be empty. The main cause is the first finding of the
// highest severity. Up to maxListed other causes with the verdict "broken" are listed too, each once. The "service" and
// "noRollback" arguments are passed on to [remedies].
func buildResponse(findings []finding, steps chain, service, noRollback string) *whypb.WhyResponse {
	slices.SortStableFunc(findings, worstFirst)
	first := findings[0]
	resp := &whypb.WhyResponse{
		Verdict: causes.Explain(first.cause).Verdict, Cause: first.cause, Summary: oneLine(first.summary()), Chain: steps, Remedies: remedies(first, service, noRollback),
	}
	named := map[whypb.Cause]bool{first.cause: true}
	for _, f := range findings {
		if !named[f.cause] && causes.Explain(f.cause).Verdict == broken && len(resp.GetAlso()) < maxListed {
			resp.Also, named[f.cause] = append(resp.Also, oneLine(f.summary())), true
		}
	}
	return resp
}
