package plan

import (
	"maps"
	"slices"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// orderServices makes the services of a deploy one release. A rollback waits for nothing.
func (p *planner) orderServices() error {
	if p.restored == nil {
		declared := slices.DeleteFunc(state.StackServices(p.trial, p.request.GetStack()), p.isOrphan)
		release.Order(p.change, p.before, declared, p.request.GetBuilds())
		release.Group(p.change, p.before, p.trial, p.request.GetBuilds())
		p.renewSnapshots()
	}
	return p.spareJobs()
}

// renewSnapshots writes the unchanged jobs that have waited since an earlier deploy, so that they get a current snapshot.
func (p *planner) renewSnapshots() {
	for _, svc := range state.StackServices(p.trial, p.request.GetStack()) {
		isWritten := slices.ContainsFunc(p.change.GetServices(), func(put *raftpb.PutService) bool { return put.GetId() == svc.GetId() })
		staysIdle := p.isOrphan(svc) || svc.GetPausedToZero()
		if isWritten || staysIdle || len(svc.GetSpec().GetJob().GetSnapshotBefore()) == 0 {
			continue
		}
		if old, _ := p.before.Service(svc.GetId()); order.AwaitsFirstRun(old, p.before.TasksOf(old.GetId())) {
			p.renewals = append(p.renewals, &raftpb.PutService{
				Id: old.GetId(), Version: old.GetVersion(), Spec: old.GetSpec(), Images: old.GetImages(), Restarts: old.GetRestarts(),
			})
		}
	}
	p.change.Services = append(p.change.Services, p.renewals...)
}

// isOrphan reports whether a service stays in the stack although the files no longer declare it. Nothing waits for such a
// service, because no deploy repairs it.
func (p *planner) isOrphan(svc *clusterpb.Service) bool {
	return p.objects[serviceKey(svc.GetSpec())].GetAction() == stack.Orphan
}

// prerequisitesWithoutOrphans returns the planned prerequisites of the services that have been waiting for an orphan.
func (p *planner) prerequisitesWithoutOrphans() map[string]*clusterpb.Prerequisites {
	planned := maps.Clone(p.change.GetPrerequisites())
	maps.DeleteFunc(planned, func(id string, _ *clusterpb.Prerequisites) bool {
		svc, _ := p.before.Service(id)
		return !slices.ContainsFunc(svc.GetPrerequisites().GetServices(), func(name string) bool {
			awaited, _ := p.before.ServiceByName(name)
			return p.isOrphan(awaited)
		})
	})
	return planned
}

// spareJobs finds the running jobs that the change would interrupt. A migration that stops halfway may leave a schema that
// no version can use. A rollback still proceeds, because it is also the way out of a job that hangs.
func (p *planner) spareJobs() error {
	interrupts := p.restored != nil || p.request.GetOnRunningJob() == controlpb.OnRunningJob_ON_RUNNING_JOB_INTERRUPT
	for _, svc := range release.InterruptedJobs(p.before, p.trial, p.request.GetStack()) {
		if !interrupts && feature.OrderedDeploys.In(p.before.Cluster()) {
			p.change.IdleJobs = append(p.change.IdleJobs, svc.GetId())
		}
		if !release.IsAtWork(p.before, svc) {
			continue
		}
		switch name := svc.GetSpec().GetName(); {
		case interrupts:
			p.warn("job %s is still running, and is interrupted: check that it has left no data half changed", name)
		case p.request.GetPlan():
			p.change.IdleJobs = nil
			p.warn("job %s is still running, and must end before this deploy", name)
			return nil
		case p.request.GetOnRunningJob() == controlpb.OnRunningJob_ON_RUNNING_JOB_REPORT:
			p.runningJobs = append(p.runningJobs, name)
		default:
			return errtext.Preconditionf("job %s is still running, and this deploy would interrupt it: deploy again once it has ended", name)
		}
	}
	return nil
}
