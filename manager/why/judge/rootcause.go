package judge

import (
	"cmp"
	"slices"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// maxDependencyDepth limits the chain of dependencies that a diagnosis follows.
const maxDependencyDepth = 4

// rootCause is a fault outside a service that explains its failure. The zero value is none.
type rootCause struct {
	// text continues the description of the service's failure.
	text     string
	remedies []string
	// ofNode is set for the fault of a node.
	ofNode finding
}

// isSymptom reports whether a cause may be the effect of a fault outside the service.
func isSymptom(c whypb.Cause) bool {
	return slices.Contains([]whypb.Cause{
		whypb.Cause_CAUSE_EXITED, whypb.Cause_CAUSE_EXITS_AT_ONCE, whypb.Cause_CAUSE_CRASH_LOOP, whypb.Cause_CAUSE_UNHEALTHY,
		whypb.Cause_CAUSE_NOT_READY, whypb.Cause_CAUSE_NOT_LISTENING, whypb.Cause_CAUSE_ROUTE_FAILING,
	}, c)
}

// rootCauseOf returns the fault of a node or of a dependency that explains a cause of the case's service.
func (c *Case) rootCauseOf(cause whypb.Cause) rootCause {
	failsUpdate := cause == whypb.Cause_CAUSE_ROLLOUT_PAUSED && c.hasFailingTask()
	if c.service == nil || !isSymptom(cause) && !failsUpdate {
		return rootCause{}
	}
	if f := c.nodeFault(cause == whypb.Cause_CAUSE_ROUTE_FAILING); f.text != "" {
		return rootCause{"; its node " + f.node + " has the fault " + causes.Code(f.cause), remedies(f, "", ""), f}
	}
	if failsUpdate { // the rollout has waited for the dependencies
		return rootCause{}
	}
	return c.brokenDependency()
}

func (c *Case) hasFailingTask() bool {
	return c.followed != nil && isSymptom(diagnoseTask(c.state, c.followed, c.now).cause)
}

// nodeFault returns an error of a node that makes tasks fail. It checks the node of the followed task, or those of all
// running tasks.
func (c *Case) nodeFault(ofAnyTask bool) finding {
	if !ofAnyTask {
		return c.faultUnder(c.followed)
	}
	for t := range c.state.TasksOf(c.service.GetId()) {
		if f := c.faultUnder(t); lifecycle.Serving(t) && f.text != "" {
			return f
		}
	}
	return finding{}
}

// faultUnder returns an error of a task's node that makes tasks fail, unless the task's failures started well before it.
func (c *Case) faultUnder(t *clusterpb.Task) finding {
	n, _ := c.state.Node(t.GetNodeId())
	for _, f := range n.GetDescription().GetFindings() {
		if !isPresent(n) || f.GetSeverity() != causes.SeverityError || !causes.KindOf(f).FailsTasks {
			continue
		}
		isEarlier := func(failed *clusterpb.Task) bool {
			return lifecycle.Ended(failed.GetStatus().GetState()) && f.GetStartedAt().AsTime().Sub(slot.EndedAt(failed)) > longGrace
		}
		if name := state.NodeName(c.state, n.GetId()); !slices.ContainsFunc(append(attemptsBefore(c.state, t), t), isEarlier) {
			return finding{cause: nodeCause(f), text: name + detail(f.GetCause()), node: name}
		}
	}
	return finding{}
}

// fullVolumes reports a full disk under a running task that writes to a volume. Such a task may fail every write without
// exiting.
func (c *Case) fullVolumes() []finding {
	for t := range c.state.TasksOf(c.service.GetId()) {
		if f := c.faultUnder(t); c.task == nil && lifecycle.Serving(t) && f.cause == whypb.Cause_CAUSE_DISK_FULL && writesToVolume(t) {
			return []finding{f}
		}
	}
	return nil
}

func writesToVolume(t *clusterpb.Task) bool {
	isWritable := func(m *clusterpb.Mount) bool { return m.GetVolume() != nil && !m.GetReadOnly() }
	return slices.ContainsFunc(t.GetSpec().GetContainers(), func(c *clusterpb.ContainerSpec) bool { return slices.ContainsFunc(c.GetMounts(), isWritable) })
}

// brokenDependency returns the first service in depends_on that is down or keeps failing.
func (c *Case) brokenDependency() rootCause {
	for _, d := range c.service.GetSpec().GetDependsOn() {
		svc, ok := c.state.ServiceByName(d.GetService())
		if !ok || spec.IsJob(svc.GetSpec()) || c.depth == maxDependencyDepth {
			continue
		}
		l := serviceLister{Case: Case{state: c.state, now: c.now, service: svc, depth: c.depth + 1}, explained: maxExplained}
		name, f := svc.GetSpec().GetName(), l.failingTasks()
		isDown := svc.GetPausedToZero() || !l.serves() && !Works(c.state, svc)
		if !isDown && f.GetSeverity() != causes.SeverityError {
			continue
		}
		root := rootCause{text: "; its dependency " + name + " is down", remedies: []string{"Diagnose the dependency: muster service why " + name}}
		// The caller may not be allowed to read a service of another stack.
		if own := stack.Of(c.service.GetSpec()); f != nil && own != "" && own == stack.Of(svc.GetSpec()) {
			root.text = "; its dependency " + name + " fails" + detail(cmp.Or(f.GetCause(), f.GetCode()))
			root.remedies = append(root.remedies, f.GetRemedy())
		}
		return root
	}
	return rootCause{}
}

// explain returns a service's finding and its remedies. A root cause extends the text, and replaces the remedies.
func (c *Case) explain(f finding, advice []string) (finding, []string) {
	root := c.rootCauseOf(f.cause)
	if root.text == "" {
		return f, c.withRollback(f.cause, advice)
	}
	f.text += root.text
	return f, root.remedies
}
