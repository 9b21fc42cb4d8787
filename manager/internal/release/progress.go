package release

import (
	"slices"

	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Progress compares each service of a stack with the stack's present revision.
func Progress(st *state.State, record *clusterpb.Stack) (all []*controlpb.RevisionProgress) {
	services := state.StackServices(st, record.GetId())
	follows := pendingFollowers(st, services)
	for _, svc := range services {
		target, isChanged := targetOf(record, svc)
		isAtTarget := version.Same(target, rollout.Present(svc))
		p := &controlpb.RevisionProgress{
			Service: svc.GetSpec().GetName(), Changed: isChanged || !isAtTarget, Pending: isAtTarget && !order.IsFinished(svc),
			RunningJob:  IsAtWork(st, svc),
			RollingBack: follows[svc.GetId()] || isRollingBack(svc) && !rollout.IsPaused(svc.GetUpdate().GetState()),
		}
		if spec.IsJob(svc.GetSpec()) {
			describeJob(p, st, svc, target)
		} else {
			describeTasks(p, st, svc, target)
		}
		all = append(all, p)
	}
	return all
}

// pendingFollowers returns the IDs of the services that the leader is about to roll back.
func pendingFollowers(st *state.State, services []*clusterpb.Service) map[string]bool {
	ids := make(map[string]bool)
	for _, svc := range services {
		for _, put := range Followers(st, svc) {
			ids[put.GetId()] = true
		}
	}
	return ids
}

// targetOf returns the version that the present revision gives a service, and whether that revision has introduced it.
func targetOf(record *clusterpb.Stack, svc *clusterpb.Service) (target *clusterpb.SpecRecord, isChanged bool) {
	name, present := svc.GetSpec().GetName(), stack.Present(record)
	started := present.GetRollouts()[name].GetSpecVersion()
	isCreated := slices.ContainsFunc(present.GetChanges(), func(c *clusterpb.ObjectChange) bool {
		return c.GetAction() == stack.Create && c.GetObject().GetId() == svc.GetId()
	})
	isRolled := started != 0 && started != stack.Revision(record, present.GetNumber()-1).GetRollouts()[name].GetSpecVersion()
	for _, r := range records(svc) {
		if isRolled && r.GetSpecVersion() == started {
			return r, true
		}
	}
	return rollout.Present(svc), isCreated
}

func describeTasks(p *controlpb.RevisionProgress, st *state.State, svc *clusterpb.Service, target *clusterpb.SpecRecord) {
	u := svc.GetUpdate()
	p.Failed = pacing.IsHalted(u) || rollout.Failed(u) > 0
	// A complete rollout keeps the tasks that differ only in their placement rules.
	isComplete := rollout.IsOver(u.GetState()) && !p.GetFailed() && version.Same(target, rollout.Present(svc))
	for t := range st.TasksOf(svc.GetId()) {
		hasStarted := t.GetStatus().GetState() == lifecycle.Starting || t.GetStatus().GetState() == lifecycle.Running
		if !hasStarted || !lifecycle.Wanted(t) {
			continue
		}
		own := version.OfTask(t)
		if isComplete || version.Same(own, target) {
			p.NewTasks++
		} else {
			addPrevious(p, own, target)
		}
	}
}

func describeJob(p *controlpb.RevisionProgress, st *state.State, svc *clusterpb.Service, target *clusterpb.SpecRecord) {
	run := job.Current(svc.GetJob())
	p.Failed = RunsAtDeploy(svc.GetSpec()) && run.GetState() == job.Failed
	switch {
	case !version.Same(target, rollout.Present(svc)):
		addPrevious(p, rollout.Present(svc), target)
		if run.GetState() == job.Completed && !run.GetStartedAt().AsTime().Before(target.GetCreatedAt().AsTime()) {
			p.NewTasks = 1
		}
	case !p.GetPending() || imageupdate.HasStarted(svc, st.TasksOf(svc.GetId())):
		p.NewTasks = 1
	case recordBefore(svc, svc.GetSpecVersion()) != nil:
		addPrevious(p, recordBefore(svc, svc.GetSpecVersion()), target)
	}
}

func addPrevious(p *controlpb.RevisionProgress, own, target *clusterpb.SpecRecord) {
	p.PreviousTasks++
	if image := imageIn(own); image != imageIn(target) && !slices.Contains(p.GetPreviousImages(), image) {
		p.PreviousImages = append(p.PreviousImages, image)
	}
}
