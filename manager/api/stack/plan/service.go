package plan

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/image/logins"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/internal/release"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/fields"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// nextService is the desired state of a declared service.
type nextService struct {
	*clusterpb.DeclaredService

	live   *clusterpb.Service // nil for a new one
	images []*clusterpb.ResolvedImage
}

// planServices computes the spec and the autoscaling policy of each service.
func (p *planner) planServices(all []*clusterpb.DeclaredService) (services []*nextService, _ error) {
	var errs []serviceError
	for _, want := range fixedFirst(all, requestsAddresses) {
		s, err := p.planService(want)
		services, errs = append(services, s), append(errs, serviceError{want.GetSpec(), err})
	}
	if err := joinErrors(errs); err != nil {
		return nil, err
	}
	return services, p.checkSnapshotVolumes(services)
}

func requestsAddresses(s *clusterpb.DeclaredService) bool {
	return slices.ContainsFunc(s.GetSpec().GetTask().GetNetworks(), func(a *clusterpb.AttachmentSpec) bool { return len(a.GetAddresses()) > 0 })
}

func (p *planner) planService(want *clusterpb.DeclaredService) (*nextService, error) {
	k := serviceKey(want.GetSpec())
	live, exists := p.before.ServiceByName(k.name)
	if exists {
		if err := checkOwner(k, stack.Of(live.GetSpec()), p.request.GetStack()); err != nil {
			return nil, err
		}
	}
	withNewFiles, _ := p.trial.Service(live.GetId())
	files := slices.Concat(p.removedFiles(live), withNewFiles.GetFiles())
	if err := service.SettleWithFiles(p.trial, withNewFiles, files, want.GetSpec()); err != nil {
		return nil, err
	}
	sent := proto.CloneOf(want.GetSpec())
	service.KeepCredentials(want.GetSpec(), live.GetSpec())
	if exists {
		service.TakeLogin(want.GetSpec(), live, controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC)
	}
	p.next.Objects.Services = append(p.next.Objects.Services, want)

	o, next := p.list(k, live, stack.Keep), proto.CloneOf(want)
	if exists {
		next = p.reconcileService(o, live, want)
	}
	if p.request.GetRemoveLogins() {
		logins.RemoveStored(want.GetSpec(), sent)
		logins.RemoveStored(next.GetSpec(), sent)
	}
	if policy := next.GetAutoscale(); policy != nil {
		if err := autoscale.Validate(policy, next.GetSpec()); err != nil {
			return nil, err
		}
		spec.SetReplicas(next.GetSpec(), autoscale.Clamp(policy, spec.Replicas(next.GetSpec())))
	}
	return &nextService{DeclaredService: next, live: live}, nil
}

// reconcileService is like reconcile, but ignores differences that are not drift: logins, the autoscaler's replica
// count, and an autoscaling policy that the stack has never declared.
func (p *planner) reconcileService(o *controlpb.PlannedObject, svc *clusterpb.Service, declared *clusterpb.DeclaredService) *clusterpb.DeclaredService {
	bare := func(s *clusterpb.DeclaredService) *clusterpb.DeclaredService {
		return proto.CloneOf(credential.Redact(s))
	}
	base, live, want := bare(serviceIn(p.base, svc)), bare(declareService(svc)), bare(declared)
	if base.GetAutoscale() == nil && want.GetAutoscale() == nil {
		want.Autoscale = live.GetAutoscale()
	}
	if live.GetAutoscale() != nil {
		base.Spec.Mode = live.GetSpec().GetMode()
	}
	if want.GetAutoscale() != nil {
		want.Spec.Mode = live.GetSpec().GetMode()
	}
	alignFileModes(base.GetSpec(), live.GetSpec())
	alignFileModes(want.GetSpec(), live.GetSpec())
	alignStackLabels(live.GetSpec(), want.GetSpec())
	next := reconcile(p, o, base, live, want)
	service.KeepCredentials(next.GetSpec(), declared.GetSpec())
	service.KeepCredentials(next.GetSpec(), svc.GetSpec())
	return next
}

// alignStackLabels gives the stack's label to the volumes that were mounted manually and are now declared. The user has
// not written that label, so its absence is not drift.
func alignStackLabels(live, want *clusterpb.ServiceSpec) {
	labels := make(map[string]string)
	for _, m := range pod.Mounts(want.GetTask()) {
		v := m.GetVolume().GetVolume()
		labels[v.GetName()] = v.GetLabels()[stack.Label]
	}
	for _, m := range pod.Mounts(live.GetTask()) {
		v := m.GetVolume().GetVolume()
		if name := v.GetName(); name != "" && labels[name] != "" && len(v.GetLabels()) == 0 {
			v.Labels = map[string]string{stack.Label: labels[name]}
		}
	}
}

// alignFileModes copies a file mode from the live spec to s wherever the two modes are equivalent but written
// differently. Docker's clients write the default mode explicitly, whereas a compose file may omit it.
func alignFileModes(s, live *clusterpb.ServiceSpec) {
	for _, ref := range pod.Main(s.GetTask()).GetFiles() {
		for _, had := range pod.Main(live.GetTask()).GetFiles() {
			if file.Path(ref) == file.Path(had) && file.Mode(ref) == file.Mode(had) {
				ref.Mode = had.Mode
			}
		}
	}
}

// serviceIn returns a service as it would be if nobody had changed it manually since revision r.
func serviceIn(r *clusterpb.StackRevision, svc *clusterpb.Service) *clusterpb.DeclaredService {
	declared := find(r.GetObjects().GetServices(), serviceKey, serviceKey(svc.GetSpec()))
	if declared == nil {
		return &clusterpb.DeclaredService{Spec: svc.GetSpec()}
	}
	return release.Declared(r, declared, svc)
}

// putServices writes the changed services, prunes the undeclared ones, and reports the result of a
// dry run on the state machine.
func (p *planner) putServices(services []*nextService) (err error) {
	for _, s := range services {
		p.putService(s)
	}
	p.pruneServices()
	if p.trial, err = try(p.before, state.ChangeStack(p.change)); err != nil {
		return err
	}
	for svc := range p.trial.Services() {
		if old, _ := p.before.Service(svc.GetId()); old != svc {
			if err := p.reportService(old, svc); err != nil {
				return serviceKey(svc.GetSpec()).wrap(err)
			}
		}
	}
	return nil
}

func (p *planner) putService(s *nextService) {
	var files []*clusterpb.ResolvedFile // new revisions of the stack's own files
	for _, had := range s.live.GetFiles() {
		if f, _ := p.trial.File(had.GetFileId()); p.objects[fileKey(f.GetSpec())] != nil && had.GetRevision() != file.Present(f).GetNumber() {
			files = append(files, state.ResolveFile(f))
		}
	}
	// If the only change is new content in a job's secrets or configs, the job is not written. The state machine
	// gives the job the new revisions without rerunning the job.
	removed := p.removedFiles(s.live)
	keepsFiles := (len(files) == 0 || spec.IsJob(s.GetSpec())) && !switchesFiles(s.live, removed)
	if proto.Equal(declareService(s.live), s.DeclaredService) && samePins(s.live.GetImages(), s.images) && keepsFiles {
		return
	}
	files = append(files, removed...)
	put := &raftpb.PutService{
		Id: cmp.Or(s.live.GetId(), id.New()), Version: s.live.GetVersion(), Spec: s.GetSpec(), Images: s.images, Restarts: s.live.GetRestarts(), Files: files,
	}
	if p.restored != nil {
		put.Rollback, put.Message = true, fmt.Sprintf("rollback of stack %s to revision %d", p.request.GetStack(), p.restored.GetNumber())
	}
	p.change.Services = append(p.change.Services, put)
	if s.GetAutoscale() != nil {
		p.change.Policies[put.GetId()] = s.GetAutoscale()
	}
}

// reportService adds a plan entry for a service that the dry run created or changed. This can also be a service
// outside the stack that uses one of the stack's secrets or configs. The service is validated again against the
// new state.
func (p *planner) reportService(old, svc *clusterpb.Service) error {
	k := serviceKey(svc.GetSpec())
	o := p.objects[k]
	if o == nil {
		o = p.list(k, old, stack.Change)
	}
	if old == nil {
		o.Action, o.Object.Id = stack.Create, svc.GetId()
	} else {
		o.Action = stack.Change
		o.Fields = append(fields.Diff(declareService(old), declareService(svc)), version.ContentChanges(old, svc)...)
	}
	return service.Settle(p.trial, svc, proto.CloneOf(svc.GetSpec()))
}
