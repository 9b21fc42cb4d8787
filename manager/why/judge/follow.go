package judge

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// follow records in the chain of evidence which stages a task has reached, and adds the nodes involved to
// c.involvedNodes.
func (c *Case) follow(f taskDiagnosis) {
	t := f.witness
	c.followed = t
	if t.GetNodeId() == "" {
		c.followUnplaced(f)
		return
	}
	if (f.cause == whypb.Cause_CAUSE_CANNOT_START || f.cause == whypb.Cause_CAUSE_DISK_FULL) && lifecycle.Wanted(f.task) {
		c.involve(t.GetNodeId(), suspect)
	}
	if lifecycle.Wanted(f.task) { // a node's current state is irrelevant to a past task
		c.involve(f.task.GetNodeId(), host)
	}
	c.chain.addf("scheduler", false, "placed %s as task %s", taskName(c.state, t), id.Short(t.GetId()))
	c.followStart(t, f.cause)
	c.followRestarts(f)
}

func (c *Case) followUnplaced(f taskDiagnosis) {
	t := f.task
	c.waitsForVolume = f.cause == whypb.Cause_CAUSE_VOLUME_ELSEWHERE || f.cause == whypb.Cause_CAUSE_VOLUME_UNAVAILABLE
	if t.GetStatus().GetState() == lifecycle.Pending {
		c.chain.addf("scheduler", causes.Explain(f.cause).Verdict == broken, "%s is %s", taskName(c.state, t), stateOf(t, c.now))
	}
	if old, _ := c.state.Task(t.GetPredecessor()); old.GetDesiredReason() != "" {
		c.chain.addf("scheduler", false, "it replaces %s: %s", taskName(c.state, old), old.GetDesiredReason())
	}
	for _, v := range f.rejections[:min(len(f.rejections), maxListed)] {
		c.chain.addf("scheduler", true, "%s", formatRejection(v))
	}
	if more := len(f.rejections) - maxListed; more > 0 {
		c.chain.addf("scheduler", true, "and %d more nodes", more)
	}
	c.involve(f.awaitedNode(), suspect)
}

// awaitedNode returns the ID of the node that an unplaced task waits for, or "".
func (f taskDiagnosis) awaitedNode() string {
	if len(f.rejections) > 0 && (f.cause == whypb.Cause_CAUSE_NO_NODE_AVAILABLE || f.cause == whypb.Cause_CAUSE_VOLUME_ELSEWHERE) {
		return f.rejections[0].GetNodeId()
	}
	return ""
}

func (c *Case) followStart(t *clusterpb.Task, cause whypb.Cause) {
	status, i := t.GetStatus(), culprit(t)
	container := pod.At(t.GetSpec(), i)
	if isPullFailure(cause) {
		c.chain.addf("image", true, "%s", status.GetErr())
		return
	}
	c.chain.addf("image", false, "%s", container.GetImage())
	switch own := pod.StatusAt(status, i); {
	case started(t):
		command := commandOf(container)
		if i > 0 {
			command = pod.Describe(container) + ": " + command
		}
		c.chain.addf("start", false, "%s", command) // the dashboard hides this step's text from viewer links
		c.chain.addCheck("health", pod.Health(status, i))
		c.chain.addCheck("readiness", own.GetReadiness())
	case lifecycle.IsFailure(status.GetState()):
		c.chain.addf("start", true, "%s", status.GetErr())
		return
	}
	switch lost := slot.Lost(t, c.state.Node); {
	case lifecycle.Ended(status.GetState()):
		c.chain.addf("state", causes.Explain(cause).Verdict == broken, "ended %s ago%s: %s", formatDuration(c.now.Sub(slot.EndedAt(t))), lifetimeSuffix(t), slot.Cause(t))
	case lost != "":
		c.chain.addf("state", true, "unknown: %s", lost)
	default:
		c.chain.addf("state", false, "%s", stateOf(t, c.now))
	}
}

// commandOf renders a container's command with visible argument boundaries. Passing a whole command
// line as one argument is a common mistake.
func commandOf(c *clusterpb.ContainerSpec) string {
	words := slices.Concat(c.GetCommand(), c.GetArgs())
	for i, w := range words {
		if w == "" || strings.ContainsAny(w, " \t\n") {
			words[i] = strconv.Quote(w)
		}
	}
	return cmp.Or(strings.Join(words, " "), "the image's command")
}

func (c *chain) addCheck(stage string, h *clusterpb.HealthStatus) {
	switch {
	case h == nil:
	case h.GetFailingStreak() > 0:
		c.addf(stage, true, "fails, %d in a row%s", h.GetFailingStreak(), lastResult(h))
	case failing(h):
		c.addf(stage, true, "fails%s", lastResult(h))
	case h.GetState() == clusterpb.HealthStatus_STATE_HEALTHY:
		c.addf(stage, false, "passes")
	default:
		c.addf(stage, false, "has not passed yet%s", lastResult(h))
	}
}

func (c *Case) followRestarts(f taskDiagnosis) {
	later := f.witness
	for _, t := range attemptsBefore(c.state, f.witness) {
		cause := slot.Cause(t)
		if lifecycle.Ended(later.GetStatus().GetState()) && cause == slot.Cause(later) {
			cause = "the same"
		}
		c.chain.addf("restarts", false, "on %s, ended %s ago%s: %s", state.NodeName(c.state, t.GetNodeId()), formatDuration(c.now.Sub(slot.EndedAt(t))), lifetimeSuffix(t), cause)
		later = t
	}
	switch wait := f.task.GetStartAfter().AsTime().Sub(c.now); {
	case f.task != f.witness && f.task.GetId() == f.witness.GetId():
		c.chain.addf("restarts", false, "its node retries in place%s", retryStatus(f.task, c.now))
	case f.task != f.witness && wait > 0:
		c.chain.addf("restarts", false, "the next attempt starts in %s", formatDuration(wait))
	case f.task != f.witness:
		c.chain.addf("restarts", false, "the next attempt is %s", stateOf(f.task, c.now))
	case lifecycle.GivenUp(f.task) && f.task.GetDesiredReason() != "":
		c.chain.addf("restarts", false, "%s", f.task.GetDesiredReason())
	}
}

// retryStatus returns a suffix that describes the current attempt of a task that restarts in place.
func retryStatus(t *clusterpb.Task, now time.Time) string {
	exit, i := pod.LastExit(t.GetStatus())
	switch s := pod.StatusAt(t.GetStatus(), i); {
	case pod.AwaitsRestart(s):
		return " after a delay of " + formatDuration(s.GetRestartAt().AsTime().Sub(exit.GetFinishedAt().AsTime()))
	case lifecycle.Serving(t):
		return "; the next attempt has been running for " + formatDuration(slot.Uptime(t, now))
	}
	return detail(t.GetStatus().GetMessage())
}

// listensOn returns the TCP ports on which a task currently receives traffic.
func listensOn(t *clusterpb.Task) (ports []uint32) {
	if !lifecycle.Serving(t) || len(t.GetAttachments()) == 0 {
		return nil
	}
	for _, p := range t.GetPorts() {
		if key := port.Of(p); key == port.TCP(key.Number) {
			ports = append(ports, p.GetTarget())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// listeners checks that the task being diagnosed listens on the ports that receive traffic.
func (c *Case) listeners(report *whypb.ExamineResponse, steps *chain) []finding {
	for _, p := range report.GetIpv4OnlyPorts() {
		steps.addf("mesh", false, "the task listens on %s only with IPv4, so IPv6 clients are refused", port.TCP(p))
	}
	if len(report.GetSilentPorts()) == 0 {
		return nil
	}
	var ports []string
	for _, p := range report.GetSilentPorts() {
		ports = append(ports, port.TCP(p).String())
	}
	steps.addf("mesh", true, "connections go to %s, where the task does not listen, or listens only on localhost", list(ports))
	if lacksListener(c.state, c.followed, c.now) {
		return nil // the task's diagnosis has that cause already
	}
	text := taskName(c.state, c.followed) + " accepts no connections on " + list(ports) + listening.Elsewhere(c.followed)
	return []finding{{cause: whypb.Cause_CAUSE_NOT_LISTENING, text: text}}
}
