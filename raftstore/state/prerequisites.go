package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/job"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// WaitingServices yields the services that have the service with the given ID as a prerequisite, ordered by ID. If there is
// no such service, as after its removal, it yields all services that have prerequisites.
func WaitingServices(s *State, id string) iter.Seq[*clusterpb.Service] {
	awaited, _ := s.Service(id)
	return objectsOf(s).services.with(serviceWaiting, nameKey(awaited.GetSpec().GetName()))
}

func prerequisiteIndex(s *clusterpb.Service) []string {
	if s.GetPrerequisites() == nil {
		return nil
	}
	keys := []string{nameKey("")}
	for _, name := range s.GetPrerequisites().GetServices() {
		keys = append(keys, nameKey(name))
	}
	return keys
}

// ClearPrerequisites removes the named prerequisites of a service. The change is skipped if a deploy has replaced them since
// svc was read.
func ClearPrerequisites(svc *clusterpb.Service, names []string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_ClearPrerequisites{ClearPrerequisites: &raftpb.ClearPrerequisites{
		ServiceId: svc.GetId(), Since: svc.GetPrerequisites().GetSince(), Services: names,
	}}}
}

func (tx *tx) clearPrerequisites(c *raftpb.ClearPrerequisites) {
	svc, _ := tx.services.get(c.GetServiceId())
	if svc.GetPrerequisites() == nil || svc.GetPrerequisites().GetSince() != c.GetSince() {
		return
	}
	left := slices.DeleteFunc(slices.Clone(svc.GetPrerequisites().GetServices()), func(name string) bool {
		return slices.Contains(c.GetServices(), name)
	})
	tx.setPrerequisites(svc, left, c.GetSince())
}

func (tx *tx) setPrerequisites(old *clusterpb.Service, names []string, since uint64) {
	svc := shallow(old)
	svc.Prerequisites = nil
	if len(names) > 0 {
		svc.Prerequisites = &clusterpb.Prerequisites{Services: names, Since: since}
	}
	set(tx, &tx.services, svc)
}

// orderServices stores the prerequisites of a deploy.
func (tx *tx) orderServices(c *raftpb.ChangeStack) {
	for _, id := range slices.Sorted(maps.Keys(c.GetPrerequisites())) {
		if svc, ok := tx.services.get(id); ok {
			tx.setPrerequisites(svc, c.GetPrerequisites()[id].GetServices(), tx.index)
		}
	}
}

// checkIdleJobs fails if a job has started to work since the change was planned.
func (tx *tx) checkIdleJobs(c *raftpb.ChangeStack) error {
	for _, id := range c.GetIdleJobs() {
		if svc, ok := tx.services.get(id); ok && order.IsAtWork(tx.tasks.with(taskByService, id), tx.nodes.get) {
			return reject(conflict, "job %s has started meanwhile", svc.GetSpec().GetName())
		}
	}
	return nil
}

// keepDependentsWaiting makes a job that is rolled back before it has completed a prerequisite of the versions that were
// waiting for it. The rollback would otherwise meet their dependency. old is the job before the rollback.
func (tx *tx) keepDependentsWaiting(old *clusterpb.Service) {
	if !feature.OrderedDeploys.In(tx.cluster.one()) || job.IsScheduled(old.GetSpec()) || order.IsFinished(old) {
		return
	}
	name, since := old.GetSpec().GetName(), cmp.Or(old.GetJob().GetIncompleteSince(), old.GetSpecVersion())
	awaitsJob := func(d *clusterpb.Dependency) bool {
		return strings.EqualFold(d.GetService(), name) && d.GetCondition() == dependency.Completed
	}
	for _, svc := range slices.Collect(tx.services.with(serviceByDependency, nameKey(name))) {
		// A service that a stack's rollback recreates has the version of this command.
		isRestored := svc.GetSpecVersion() == tx.index || version.IsRestored(svc)
		isLater := version.Current(svc).First().GetSpecVersion() >= since && !isRestored
		if isLater && svc.GetPrerequisites() == nil && slices.ContainsFunc(svc.GetSpec().GetDependsOn(), awaitsJob) {
			tx.setPrerequisites(svc, []string{name}, old.GetSpecVersion())
		}
	}
}

// imageGroupAfter returns the image group of svc, which a write has just changed. A user's rollback takes the others along
// only if it says so, because the user may lack the right to change them.
func imageGroupAfter(svc *clusterpb.Service, p *raftpb.PutService) *clusterpb.ImageGroup {
	switch isManualRollback := p.GetRollback() && p.GetFollows() == nil; {
	case isManualRollback && p.GetImageGroup() == "":
		return nil
	case p.GetRollback() || p.GetImageGroup() == "":
		return svc.GetImageGroup()
	}
	return &clusterpb.ImageGroup{Name: p.GetImageGroup(), SpecVersion: svc.GetSpecVersion()}
}

// replaceUnusedSnapshot drops the snapshot from before a job's version that has not started, because restoring it would
// discard more writes than the newer one. That one takes its place, unless it precedes another version. svc replaces old,
// and may be modified.
func replaceUnusedSnapshot(old, svc *clusterpb.Service, name string) {
	isRenewal := svc.GetSpecVersion() == old.GetSpecVersion()
	svc.History = slices.Clone(svc.GetHistory())
	unused := &svc.InitialSnapshot
	for i, r := range svc.GetHistory() {
		r = shallow(r)
		svc.History[i] = r
		if r.GetSpecVersion() < old.GetSpecVersion() {
			unused = &r.Snapshot
		} else if isRenewal {
			r.Snapshot = ""
		}
	}
	*unused = ""
	if isRenewal {
		*unused = name
	}
}
