// Package judge decides why a service, a task or a node does not work. It is pure:
// a [Case] is opened on a state, says what to ask of which nodes, and makes an answer
// of their reports. manager/why/DESIGN.md explains how causes are ranked.
package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// maxProbed is how many nodes probe their network for one answer.
	maxProbed = 16
	// maxListed bounds each list in an answer: nodes, earlier tasks, further causes.
	maxListed = 5
	// maxLines is how many last lines are shown.
	maxLines = 10
)

// Case is one question, with what the state says about it.
type Case struct {
	state *state.State
	now   time.Time

	findings []finding
	chain    chain
	// parties are the nodes that matter, the most important first.
	parties []party
	// skipped: there are more of them than are asked.
	skipped bool
	// followed is the task that the chain is about, if any.
	followed *clusterpb.Task
	// waitsForVolume is whether a volume keeps that task from being placed.
	waitsForVolume bool
	// service is nil in a case about a node.
	service *clusterpb.Service
}

// party is a node that matters to a case.
type party struct {
	node *clusterpb.Node
	role role
}

// role is why a node matters, which decides which of its faults count.
type role int

const (
	// subject: the question is about the node. All its faults count.
	subject role = iota
	// suspect: a task waits for the node, or could not start there. What disables
	// the node is the deeper cause.
	suspect
	// host: it runs a task.
	host
	// entry: clients reach a published port through it. Only its network counts.
	entry
)

// finding is a cause with its particulars.
type finding struct {
	cause whypb.Cause
	text  string
	// node is the name of the node that remedies speak of.
	node string
}

func (f finding) summary() string { return causes[f.cause].title + ": " + f.text }

// worstFirst orders findings by their verdicts.
func worstFirst(a, b finding) int {
	return cmp.Compare(causes[b.cause].verdict, causes[a.cause].verdict)
}

// chain is the evidence of an answer.
type chain []*whypb.Step

func (c *chain) addf(stage string, fault bool, format string, args ...any) {
	*c = append(*c, &whypb.Step{Stage: stage, Fault: fault, Text: oneLine(fmt.Sprintf(format, args...))})
}

// Evidence is what was found out beside the state.
type Evidence struct {
	// Self is the id of the manager that answers; Leader is empty if it knows none.
	Self, Leader string
	// Voters are the ids of the managers that vote.
	Voters []string
	// Reports are by node id.
	Reports map[string]Report
}

// Report is the outcome of asking one node. Either Answer or Failure is set.
type Report struct {
	Answer *whypb.ExamineResponse
	// Sent and Received are the asker's clock around the call.
	Sent, Received time.Time
	// Failure is why there is no answer.
	Failure *whypb.Finding
}

func (r Report) complete() bool { return r.Answer != nil && len(r.Answer.GetIncomplete()) == 0 }

// Cluster opens a case about the managers alone.
func Cluster(st *state.State, now time.Time) *Case {
	return &Case{state: st, now: now, findings: []finding{{cause: whypb.Cause_CAUSE_NONE, text: "the managers have a leader"}}}
}

// involve makes a node a party unless it is one.
func (c *Case) involve(nodeID string, r role) {
	n, ok := c.state.Node(nodeID)
	switch {
	case !ok || slices.ContainsFunc(c.parties, func(p party) bool { return p.node == n }):
	case len(c.parties) == maxProbed:
		c.skipped = true
	default:
		c.parties = append(c.parties, party{n, r})
	}
}

// Questions returns what to ask of nodes, by id. e needs no reports yet. Managers are
// asked for their clocks, and without a leader to find out which are missing.
func (c *Case) Questions(e Evidence) map[string]*whypb.ExamineRequest {
	questions := map[string]*whypb.ExamineRequest{e.Self: {}}
	for _, id := range e.Voters {
		if n, _ := c.state.Node(id); e.Leader == "" || lifecycle.Connected(n) {
			questions[id] = &whypb.ExamineRequest{}
		}
	}
	for _, p := range c.parties {
		questions[p.node.GetId()] = &whypb.ExamineRequest{Probe: true}
	}
	if t := c.followed; started(t) {
		q := cmp.Or(questions[t.GetNodeId()], &whypb.ExamineRequest{})
		q.ContainerId, q.Ports = culpritID(t), listensOn(t)
		questions[t.GetNodeId()] = q
	}
	return questions
}

// Answer names the cause.
func (c *Case) Answer(e Evidence) *whypb.WhyResponse {
	var steps chain
	first := c.quorum(e, &steps)
	steps = append(steps, c.chain...)
	told := e.Reports[c.followed.GetNodeId()].Answer
	silent := c.listeners(told, &steps)
	deeper, others := c.judgeNodes(e, &steps)
	resp := answer(slices.Concat(first, deeper, c.findings, silent, others), steps, c.service.GetSpec().GetName())
	resp.Remedies = append(resp.GetRemedies(), c.volumeRemedies(resp.GetCause())...)
	if resp.GetVerdict() != broken && slices.ContainsFunc(c.parties, func(p party) bool { return !e.Reports[p.node.GetId()].complete() }) {
		resp.Summary += " (not everything could be examined)"
	}
	lines := told.GetLastLines()
	for _, line := range lines[max(0, len(lines)-maxLines):] {
		resp.LastLines = append(resp.LastLines, oneLine(line))
	}
	return resp
}

// answer names the first of the worst findings, of which there is at least one, and
// each further cause once.
func answer(findings []finding, steps chain, service string) *whypb.WhyResponse {
	slices.SortStableFunc(findings, worstFirst)
	first := findings[0]
	resp := &whypb.WhyResponse{
		Verdict: causes[first.cause].verdict, Cause: first.cause, Summary: oneLine(first.summary()), Chain: steps, Remedies: remedies(first, service),
	}
	named := map[whypb.Cause]bool{first.cause: true}
	for _, f := range findings {
		if !named[f.cause] && causes[f.cause].verdict == broken && len(resp.GetAlso()) < maxListed {
			resp.Also, named[f.cause] = append(resp.Also, oneLine(f.summary())), true
		}
	}
	return resp
}
