package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/task/order"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

const (
	serviceByName = iota
	serviceByPort
	serviceByNetwork
	serviceByAlias
	serviceByAddress
	serviceByFile // includes files that only the service's history references
	serviceByCaller
	serviceByDependency
	serviceByStack
	serviceByRollbackSecret
	serviceGlobal
	serviceWaiting
)

// KindService is the kind of services.
const KindService Kind = "service"

func serviceKind() *kind[*clusterpb.Service] {
	return &kind[*clusterpb.Service]{
		name: KindService,
		key:  (*clusterpb.Service).GetId,
		indexes: []func(*clusterpb.Service) []string{
			serviceByName:           func(s *clusterpb.Service) []string { return []string{nameKey(s.GetSpec().GetName())} },
			serviceByPort:           portIndex,
			serviceByNetwork:        networkIndex,
			serviceByAlias:          aliasIndex,
			serviceByAddress:        virtualIndex,
			serviceByFile:           fileIndex,
			serviceByCaller:         callerIndex,
			serviceByDependency:     dependencyIndex,
			serviceByStack:          stackIndex,
			serviceByRollbackSecret: rollbackSecretIndex,
			serviceWaiting:          prerequisiteIndex,
			serviceGlobal: func(s *clusterpb.Service) []string {
				if !spec.IsGlobal(s.GetSpec()) {
					return nil
				}
				return []string{""}
			},
		},
		item: func(s *clusterpb.Service) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Service{Service: s}}
		},
		object:     (*raftpb.SnapshotItem).GetService,
		returnsID:  true,
		shiftTimes: shiftServiceTimes,
	}
}

// shiftServiceTimes shifts the times of a service's rollout, rebalance and job runs back. The rollout's start and end
// times stay unchanged, because they are displayed and identify the rollout.
func shiftServiceTimes(old *clusterpb.Service, by time.Duration) *clusterpb.Service {
	svc := shallow(old)
	if svc.GetRebalance() != nil {
		svc.Rebalance = shallow(svc.GetRebalance())
		shiftBack(by, &svc.Rebalance.EndedAt)
	}
	svc.Job = shiftJobTimes(svc.GetJob(), by)
	svc.Virtual = shiftAllocations(svc.GetVirtual(), by)
	svc.ImageChecks = shiftImageChecks(svc.GetImageChecks(), by)
	if svc.GetUpdate() == nil {
		return svc
	}
	svc.Update = shallow(svc.GetUpdate())
	shiftBack(by, &svc.Update.ResumedAt, &svc.Update.BakeEndsAt)
	if svc.GetUpdate().GetTraffic() != nil {
		svc.Update.Traffic = shallow(svc.GetUpdate().GetTraffic())
		shiftBack(by, &svc.Update.Traffic.RetryAt, &svc.Update.Traffic.WarmingSince, &svc.Update.Traffic.WarmUpEndsAt)
	}
	progress := svc.GetUpdate().GetProgress()
	svc.Update.Progress = make([]*clusterpb.SlotUpdate, len(progress))
	for i, p := range progress {
		e := shallow(p)
		shiftBack(by, &e.StartedAt, &e.RunningAt, &e.DoneAt)
		svc.Update.Progress[i] = e
	}
	return svc
}

// nameKey returns the index key of a name. Names are case-insensitive, as in DNS.
func nameKey(name string) string { return strings.ToLower(name) }

// Service returns the service with that id.
func (s *State) Service(id string) (*clusterpb.Service, bool) { return objectsOf(s).services.get(id) }

// ServiceByName returns the service with that name, ignoring case.
func (o *objects) ServiceByName(name string) (*clusterpb.Service, bool) {
	for svc := range o.services.with(serviceByName, nameKey(name)) {
		return svc, true
	}
	return nil, false
}

// ServicesCalledBy yields the services whose allow list contains name, ordered by ID.
func (s *State) ServicesCalledBy(name string) iter.Seq[*clusterpb.Service] {
	return objectsOf(s).services.with(serviceByCaller, nameKey(name))
}

// GlobalServices yields the services that have a task on each node, ordered by id.
func (o *objects) GlobalServices() iter.Seq[*clusterpb.Service] {
	return o.services.with(serviceGlobal, "")
}

// callerIndex returns the distinct callers in the service's allow list.
func callerIndex(s *clusterpb.Service) (keys []string) {
	if len(s.GetSpec().GetTaskPolicies()) > 0 {
		keys = []string{""} // the key of the entries that select tasks by label
	}
	for _, c := range s.GetSpec().GetAllowFrom() {
		if key := nameKey(c.GetFrom()); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// Dependents returns the services that depend on the named service, ordered by ID.
func (s *State) Dependents(name string) []*clusterpb.Service {
	return slices.Collect(objectsOf(s).services.with(serviceByDependency, nameKey(name)))
}

// dependencyIndex returns the names of the services that s depends on, or the key of a one-off job.
func dependencyIndex(s *clusterpb.Service) (keys []string) {
	if source := oneoff.Source(s.GetSpec()); source != "" {
		return []string{nameKey(oneoff.IndexKey(source))}
	}
	for _, d := range s.GetSpec().GetDependsOn() {
		keys = append(keys, nameKey(d.GetService()))
	}
	return keys
}

// CheckServiceName returns AlreadyExists if a service other than id has the name.
func (o *objects) CheckServiceName(name, id string) error {
	for other := range o.services.with(serviceByName, nameKey(name)) {
		switch have := other.GetSpec().GetName(); {
		case other.GetId() == id:
		case have == name:
			return rejectName("service", name, "")
		default:
			return rejectName("service", have, fmt.Sprintf(", which is the same as %q in DNS", name))
		}
	}
	return nil
}

// Services yields every service, ordered by id.
func (s *State) Services() iter.Seq[*clusterpb.Service] { return objectsOf(s).services.all() }

// PutService creates the service at version 0, or replaces its spec at the given version.
func PutService(p *raftpb.PutService) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutService{PutService: p}}
}

// DeleteService removes a service but not its tasks.
func DeleteService(id string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteService{DeleteService: &raftpb.DeleteService{Id: id}}}
}

// putService creates the service at version 0, or replaces its spec at the given version. Rollout progress does not
// change the version, so a rollout does not conflict with spec edits.
func (tx *tx) putService(p *raftpb.PutService) error {
	name := p.GetSpec().GetName()
	if p.GetId() == "" || name == "" {
		return reject(invalid, "a service needs an id and a name")
	}
	if err := tx.CheckServiceName(name, p.GetId()); err != nil {
		return err
	}
	old, exists := tx.services.get(p.GetId())
	if err := checkVersion("service "+name, old.GetVersion(), p.GetVersion()); err != nil {
		return err
	}
	if !exists {
		old = &clusterpb.Service{Id: p.GetId(), CreatedAt: timestamppb.New(tx.now)}
	}
	if isImageUpdate(p) {
		old = shallow(old)
		old.Images = p.GetReplacedImages()
	}
	svc, err := tx.withNewSpec(old, p)
	if err != nil {
		return err
	}
	switch next := rollout.Respecified(old, svc.GetSpec()); {
	case spec.IsJob(svc.GetSpec()):
		svc.Job = tx.jobAfterPut(old, svc, p.GetRollback())
	case exists && svc.GetSpecVersion() != old.GetSpecVersion():
		svc.Update = rollout.Begin(p.GetRollback(), p.GetMessage(), tx.now)
		if p.GetFollows() != nil {
			svc.Update = rollout.TurnBack(nil, p.GetMessage(), tx.now)
		}
		svc.Update.ImageUpdate, svc.Update.IgnoreGuards = isImageUpdate(p), p.GetIgnoreGuards()
		if tx.isStopped(svc) { // no tasks to replace: the service uses the new spec when it resumes
			svc.Update = rollout.Complete(svc.GetUpdate(), tx.now)
		}
		svc.Update.Version = tx.index
	case next != old.GetUpdate():
		svc.Update = next
		svc.Update.Version = tx.index
	}
	if !exists {
		svc.InitialSnapshot = p.GetSnapshot()
	}
	if isImageUpdate(p) && feature.Releases.In(tx.cluster.one()) {
		svc.ImageUpdateVersion = svc.GetSpecVersion()
	}
	if svc.GetSpecVersion() == old.GetSpecVersion() {
		tx.liftGuards(old, svc)
	}
	svc.ImageGroup = imageGroupAfter(svc, p)
	if p.GetSnapshot() != "" && order.AwaitsFirstRun(old, tx.tasks.with(taskByService, old.GetId())) {
		replaceUnusedSnapshot(old, svc, p.GetSnapshot())
	}
	set(tx, &tx.services, svc)
	tx.recordInOthers(old, svc, p)
	tx.propagateImages(svc)
	return nil
}

// recordInOthers applies the effects of a write to the service's stack and to its dependents.
func (tx *tx) recordInOthers(old, svc *clusterpb.Service, p *raftpb.PutService) {
	if p.GetIgnoreGuards() && old.GetUpdate().GetAutomaticRollback() {
		tx.recordRepeat(old, svc)
	}
	if p.GetFollows() != nil && old.GetImageGroup().GetSpecVersion() > old.GetImageUpdateVersion() {
		tx.recordFallback(old, svc)
	}
	if p.GetRollback() && spec.IsJob(svc.GetSpec()) && svc.GetSpecVersion() != old.GetSpecVersion() {
		tx.keepDependentsWaiting(old)
	}
}

// withNewSpec returns a copy of old with a new spec and its associated fields. spec_version changes if tasks must be
// replaced. The old spec is added to the history, unless both the spec and spec_version are unchanged.
func (tx *tx) withNewSpec(old *clusterpb.Service, next *raftpb.PutService) (*clusterpb.Service, error) {
	if cycle := dependency.Cycle(next.GetSpec(), tx.ServiceByName); cycle != nil {
		return nil, reject(invalid, "the dependencies would form a cycle: %s", strings.Join(cycle, " -> "))
	}
	ports, err := tx.publishPorts(old, next.GetSpec(), next.GetPorts())
	if err != nil {
		return nil, err
	}
	virtual, err := tx.virtualAddresses(old, next.GetSpec())
	if err != nil {
		return nil, err
	}
	files, err := tx.resolveFiles(old, next)
	if err != nil {
		return nil, err
	}
	svc := shallow(old)
	svc.Spec, svc.Images, svc.Restarts = next.GetSpec(), next.GetImages(), next.GetRestarts()
	if old.GetAutoscale() != nil { // a rollback restores the spec, but keeps the autoscaled replicas
		svc.Spec = withReplicas(svc.GetSpec(), spec.Replicas(old.GetSpec()))
	}
	svc.Ports, svc.Virtual, svc.Files, svc.DockerForm = ports, virtual, files, tx.dockerFormAfter(old, next)
	tx.recordVerdict(old, svc, next)
	if next.GetRollback() {
		tx.recordRolledBackBuilds(old, next.GetImages())
	}
	if svc.GetSpec().GetImageUpdates() == nil {
		svc.ImageChecks = nil
	}
	svc.Version = tx.index
	svc.UpdatedAt = timestamppb.New(tx.now)
	tx.copyPortRestrictions(old.GetId(), ports)
	if old.GetSpec() == nil || replacesTasks(old, svc) {
		svc.SpecVersion = tx.index
	}
	if next.GetRollback() && svc.GetSpecVersion() != old.GetSpecVersion() {
		svc.Prerequisites = nil
	}
	svc.RepeatedSpec = svc.GetSpecVersion() == old.GetSpecVersion() && proto.Equal(old.GetSpec(), svc.GetSpec())
	if old.GetSpec() != nil && !svc.GetRepeatedSpec() {
		svc.History = rollout.Record(old, svc.GetSpecVersion(), next.GetRollback())
		svc.History[len(svc.History)-1].Snapshot = next.GetSnapshot()
	}
	return svc, nil
}

// dockerFormAfter returns the DockerForm field that a service has after a write. A rollback restores the value that was
// stored with the earlier spec.
func (tx *tx) dockerFormAfter(old *clusterpb.Service, next *raftpb.PutService) *clusterpb.DockerForm {
	if next.GetRollback() {
		for _, r := range slices.Backward(old.GetHistory()) {
			was, is := proto.CloneOf(r.GetSpec().GetTask()), next.GetSpec().GetTask()
			if feature.Releases.In(tx.cluster.one()) { // a rollback keeps the current registry logins
				for i, c := range was.GetContainers() {
					c.RegistryAuth = pod.At(is, i).GetRegistryAuth()
				}
			}
			if r.GetRestarts() == next.GetRestarts() && proto.Equal(was, is) {
				return r.GetDockerForm()
			}
		}
	}
	return cmp.Or(next.GetDockerForm(), old.GetDockerForm())
}

// replacesTasks reports whether the tasks of the old service are out of date in the next version. It compares the spec,
// ports, images, secrets, configs and restart count.
func replacesTasks(old, next *clusterpb.Service) bool {
	return !spec.SameTask(old.GetSpec().GetTask(), next.GetSpec().GetTask(), old.GetImages(), next.GetImages()) ||
		!spec.SamePorts(old.GetPorts(), next.GetPorts()) || !file.Same(old.GetFiles(), next.GetFiles()) ||
		old.GetRestarts() != next.GetRestarts()
}

// deleteService removes the service. Its tasks stay until they have stopped. A change from [ExpireJob] is skipped if
// the job status has changed in the meantime.
func (tx *tx) deleteService(d *raftpb.DeleteService) error {
	svc, ok := tx.services.get(d.GetId())
	if v := d.GetJobVersion(); v != 0 && v != svc.GetJob().GetVersion() {
		return nil
	}
	if !ok {
		return reject(notFound, "service %s is gone", d.GetId())
	}
	tx.removeService(svc)
	return nil
}

// SetRebalanceStatus starts a rebalance of the service or records its progress. It fails with a
// conflict if the rebalance status has changed since svc was read.
func SetRebalanceStatus(svc *clusterpb.Service, status *clusterpb.RebalanceStatus) *raftpb.Change {
	status = shallow(status)
	status.Version = svc.GetRebalance().GetVersion()
	return &raftpb.Change{Kind: &raftpb.Change_SetRebalanceStatus{
		SetRebalanceStatus: &raftpb.SetRebalanceStatus{ServiceId: svc.GetId(), Status: status},
	}}
}

func (tx *tx) setRebalanceStatus(c *raftpb.SetRebalanceStatus) error {
	old, ok := tx.services.get(c.GetServiceId())
	if !ok || c.GetStatus() == nil {
		return nil
	}
	if old.GetRebalance().GetVersion() != c.GetStatus().GetVersion() {
		return reject(conflict, "the rebalance of service %s has changed meanwhile", old.GetSpec().GetName())
	}
	svc := shallow(old)
	svc.Rebalance = shallow(c.GetStatus())
	svc.Rebalance.Version = tx.index
	set(tx, &tx.services, svc)
	return nil
}

// PauseService pauses or resumes svc. A paused service has zero tasks. The change fails with a conflict if the service
// has changed since svc was read.
func PauseService(svc *clusterpb.Service, paused bool) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PauseService{
		PauseService: &raftpb.PauseService{Id: svc.GetId(), Version: svc.GetVersion(), Paused: paused},
	}}
}

// pauseService pauses or resumes a service. Paused time does not count toward a rollout's deadlines or a run's
// timeout. Scheduled times during the pause do not count as missed runs.
func (tx *tx) pauseService(p *raftpb.PauseService) error {
	old, ok := tx.services.get(p.GetId())
	if !ok {
		return reject(notFound, "service %s is gone", p.GetId())
	}
	if err := checkVersion("service "+old.GetSpec().GetName(), old.GetVersion(), p.GetVersion()); err != nil {
		return err
	}
	svc := shallow(old)
	svc.PausedToZero, svc.Version = p.GetPaused(), tx.index
	if rollout.IsUnderWay(svc.GetUpdate().GetState()) {
		svc.Update = shallow(svc.GetUpdate())
		svc.Update.ResumedAt, svc.Update.Version = timestamppb.New(tx.now), tx.index
	}
	if svc.GetJob() != nil {
		svc.Job = job.Clone(svc.GetJob())
		svc.Job.Version = tx.index
		job.Reschedule(svc.Job, tx.now)
		if old.GetPausedToZero() && !p.GetPaused() {
			job.RestartTimeout(svc.GetSpec().GetJob(), job.Current(svc.Job), tx.now)
		}
	}
	set(tx, &tx.services, svc)
	return nil
}

// isStopped reports whether the service is paused, and all its tasks have been requested to stop.
func (tx *tx) isStopped(svc *clusterpb.Service) bool {
	return svc.GetPausedToZero() && !slices.ContainsFunc(slices.Collect(tx.tasks.with(taskByService, svc.GetId())), lifecycle.Wanted)
}

// maxDecisions is how many of the autoscaler's decisions a service keeps.
const maxDecisions = 10

// AutoscaleService sets svc's policy and replica count, and records the reason if the count changes. A nil policy
// disables autoscaling and keeps the replicas. The change fails with a conflict if the service has changed since svc
// was read.
func AutoscaleService(svc *clusterpb.Service, policy *clusterpb.AutoscalePolicy, replicas uint32, reason string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_AutoscaleService{AutoscaleService: &raftpb.AutoscaleService{
		Id: svc.GetId(), Version: svc.GetVersion(), Policy: policy, Replicas: replicas, Reason: reason,
	}}}
}

// autoscaleService adds no history record. An hour of frequent scaling would otherwise evict the
// specs that users want to roll back to.
func (tx *tx) autoscaleService(a *raftpb.AutoscaleService) error {
	old, ok := tx.services.get(a.GetId())
	if !ok {
		return reject(notFound, "service %s is gone", a.GetId())
	}
	if err := checkVersion("service "+old.GetSpec().GetName(), old.GetVersion(), a.GetVersion()); err != nil {
		return err
	}
	svc := shallow(old)
	svc.Version, svc.Autoscale = tx.index, nil
	if a.GetPolicy() != nil {
		decisions := old.GetAutoscale().GetDecisions()
		if from := spec.Replicas(old.GetSpec()); from != a.GetReplicas() {
			svc.Spec = withReplicas(old.GetSpec(), a.GetReplicas())
			decisions = append(slices.Clip(decisions), &clusterpb.ScaleDecision{
				At: timestamppb.New(tx.now), From: from, To: a.GetReplicas(), Reason: a.GetReason(),
			})
		}
		svc.Autoscale = &clusterpb.Autoscale{Policy: a.GetPolicy(), Decisions: decisions[max(0, len(decisions)-maxDecisions):]}
	}
	if next := rollout.Respecified(old, svc.GetSpec()); next != old.GetUpdate() {
		svc.Update = next
		svc.Update.Version = tx.index
	}
	set(tx, &tx.services, svc)
	return nil
}

func withReplicas(s *clusterpb.ServiceSpec, n uint32) *clusterpb.ServiceSpec {
	s = shallow(s)
	spec.SetReplicas(s, n)
	return s
}
