package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// updateSuspicion is how long after its completion an update is the likely cause of a fault.
const updateSuspicion = 30 * time.Minute

// rollbackCommand returns the command that undoes the last update of a service, through the interface that made the
// update. It returns "" for a Kubernetes object without revisions.
func rollbackCommand(st *state.State, svc *clusterpb.Service) string {
	name, namespace := svc.GetSpec().GetName(), stack.Of(svc.GetSpec())
	if owner := kubename.Owner(svc.GetSpec().GetLabels()); owner != "" {
		if resource, _, _ := strings.Cut(owner, "/"); !slices.Contains([]string{"deployments", "statefulsets", "daemonsets"}, resource) {
			return ""
		}
		return fmt.Sprintf("kubectl rollout undo --namespace %s %s", namespace, owner)
	}
	started := func(r *clusterpb.StackRevision) bool {
		return r.GetRollouts()[name].GetSpecVersion() == svc.GetSpecVersion()
	}
	if s, ok := state.Stack(st, namespace); ok && started(stack.Present(s)) {
		if target, err := release.RollbackTarget(st, s, 0); err == nil && !started(target) {
			return "muster stack rollback " + namespace
		}
	}
	return "muster service rollback " + name
}

// wasJustUpdated reports whether an update of the service is in progress or has completed recently. Rollbacks do not
// count, and neither do restarts, which change nothing that a rollback could restore.
func (c *Case) wasJustUpdated() bool {
	u := c.service.GetUpdate()
	isOld := rollout.IsOver(u.GetState()) && c.now.Sub(u.GetCompletedAt().AsTime()) >= updateSuspicion
	if rollout.HasNone(u.GetState()) || rollout.IsRollback(u.GetState()) || isOld || spec.IsJob(c.service.GetSpec()) {
		return false
	}
	before := rollout.Retreat(c.service)
	return before != nil && !proto.Equal(taskInputs(before), taskInputs(rollout.Present(c.service)))
}

// taskInputs returns the parts of a record that determine what its tasks run.
func taskInputs(r *clusterpb.SpecRecord) *clusterpb.SpecRecord {
	return &clusterpb.SpecRecord{Spec: &clusterpb.ServiceSpec{Task: r.GetSpec().GetTask()}, Images: r.GetImages(), Files: r.GetFiles()}
}

// withRollback puts the advice to roll back before the other remedies, if a recent update may explain the cause.
func (c *Case) withRollback(cause whypb.Cause, remedies []string) []string {
	if cause == whypb.Cause_CAUSE_ROUTE_FAILING && c.objection() == 0 {
		if other := c.changedNeighbor(); other != nil {
			return other.withOwnRollback(cause, append(remedies, "Read the logs of the changed service: muster service logs "+other.service.GetSpec().GetName()))
		}
	}
	return c.withOwnRollback(cause, remedies)
}

// withOwnRollback is like withRollback, but considers only the service's own update.
func (c *Case) withOwnRollback(cause whypb.Cause, remedies []string) []string {
	remedies = c.withGuardRemedies(cause, remedies)
	if slices.Contains(damagedData(), cause) {
		for _, r := range release.AfterRollback(c.state, c.service) {
			remedies = append(remedies, "If the reverted version has changed the data, return to the snapshot, and lose the later writes: "+r.Command+r.Caveat)
		}
	}
	mayComeFromUpdate := slices.Contains([]whypb.Cause{
		whypb.Cause_CAUSE_EXITED, whypb.Cause_CAUSE_EXITS_AT_ONCE, whypb.Cause_CAUSE_CRASH_LOOP, whypb.Cause_CAUSE_OUT_OF_MEMORY,
		whypb.Cause_CAUSE_UNHEALTHY, whypb.Cause_CAUSE_NOT_READY, whypb.Cause_CAUSE_NOT_LISTENING, whypb.Cause_CAUSE_ROUTE_FAILING,
	}, cause)
	if cause == whypb.Cause_CAUSE_ROLLOUT_PAUSED { // its own remedy has the command for other services
		mayComeFromUpdate = kubename.Owner(c.service.GetSpec().GetLabels()) != ""
	}
	// Right after a fix, the recent errors are those of the version that a rollback would restore.
	verdict := c.service.GetUpdate().GetTraffic()
	wasWorse := verdict.GetPreviousErrors()*verdict.GetRequests() > 2*verdict.GetErrors()*verdict.GetPreviousRequests() &&
		2*verdict.GetPreviousErrors() > verdict.GetPreviousRequests()
	if !mayComeFromUpdate || wasWorse || !c.wasJustUpdated() || c.insteadOfRollback() != "" {
		return remedies
	}
	command := rollbackCommand(c.state, c.service)
	if command == "" {
		return remedies
	}
	name, u := c.service.GetSpec().GetName(), c.service.GetUpdate()
	general := causes.Args{Service: name}.Fill(causes.RollBackIfNew)
	age := formatDuration(c.now.Sub(cmp.Or(u.GetCompletedAt(), u.GetStartedAt()).AsTime()).Round(time.Second))
	advice := oneLine(fmt.Sprintf("%s was updated %s ago. To roll back: %s", name, age, command))
	return slices.Insert(slices.DeleteFunc(remedies, func(line string) bool { return line == general }), 0, advice)
}

// damagedData returns the causes that may be due to the data that a reverted version has left.
func damagedData() []whypb.Cause {
	return []whypb.Cause{
		whypb.Cause_CAUSE_ROLLED_BACK, whypb.Cause_CAUSE_ROLLOUT_PAUSED, whypb.Cause_CAUSE_ROLLING_OUT, whypb.Cause_CAUSE_EXITED,
		whypb.Cause_CAUSE_EXITS_AT_ONCE, whypb.Cause_CAUSE_CRASH_LOOP, whypb.Cause_CAUSE_UNHEALTHY, whypb.Cause_CAUSE_NOT_READY,
		whypb.Cause_CAUSE_ROUTE_FAILING,
	}
}
