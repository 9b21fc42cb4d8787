package plan

import (
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/internal/release"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// orderServices makes the services of a deploy one release. A rollback waits for nothing.
func (p *planner) orderServices() error {
	if p.restored == nil {
		release.Order(p.change, p.before, p.trial, p.request.GetBuilds())
		release.Group(p.change, p.before, p.trial, p.request.GetBuilds())
	}
	return p.spareJobs()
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
