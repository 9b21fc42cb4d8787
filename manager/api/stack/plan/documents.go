package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kubeclaim"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/network"
	"github.com/muster/muster/manager/api/service"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	kubepb "github.com/muster/muster/proto/kube/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// maxDocumentChange replaces maxChange as the size limit for a write that comes from the Kubernetes API.
const maxDocumentChange = state.MaxDocumentCommand - 4<<10

// documentName matches a resource or a name. Kubernetes allows almost any character in the names of RBAC objects.
var documentName = lazyregexp.New(`^[^/[:cntrl:]]{1,253}$`)

// partial plans a write that comes from the Kubernetes API. Such a write has no base revision, so nothing counts as
// drift. The planner reads only the objects that the request names.
type partial struct {
	*planner

	write  *kubepb.WriteDocumentsRequest
	stored StoredImages
}

// StoredImages resolves the name of an image that was loaded or built in the cluster.
type StoredImages func(st *state.State, name string) (*clusterpb.ResolvedImage, bool)

// Documents plans a write of documents (stored Kubernetes objects) and of the muster objects that they translate to.
// Unlike [Apply], it does not try the change on the state machine.
func Documents(st *state.State, stored StoredImages, r *kubepb.WriteDocumentsRequest) (change *raftpb.Change, warnings []string, err error) {
	record, _ := state.Stack(st, r.GetStack())
	p := partial{write: r, stored: stored, planner: &planner{
		request: &controlpb.ApplyRequest{Stack: r.GetStack()}, before: st, trial: st, record: record,
		next: &clusterpb.StackRevision{Objects: &clusterpb.ObjectSet{}}, objects: make(map[key]*controlpb.PlannedObject),
		change: &raftpb.ChangeStack{
			Name: r.GetStack(), Version: record.GetVersion(), DocumentsIndex: new(r.GetIndex()), Retired: slices.Clone(record.GetRetired()),
			Policies: make(map[string]*clusterpb.AutoscalePolicy), Paused: make(map[string]bool), Successors: make(map[string]*raftpb.CreateVolume),
			TaskMetadata: r.GetTaskMetadata(), StopGrace: r.GetStopGrace(),
		},
	}}
	err = cmp.Or(feature.Kubernetes.Require(st.Cluster(), "the Kubernetes API"), state.CheckDocuments(st, r.GetStack(), r.GetIndex()), p.planDocuments())
	switch {
	case err != nil:
	case r.GetStack() != "":
		err = p.planObjects()
	case stack.Len(r.GetObjects())+len(r.GetBalancers())+len(r.GetRemove()) > 0:
		err = fmt.Errorf("a document without a namespace cannot translate to objects: %w", errdefs.ErrInvalidArgument)
	}
	if err != nil {
		return nil, nil, err
	}
	change = state.ChangeStack(p.change)
	if size := proto.Size(change); size > maxDocumentChange {
		return nil, nil, fmt.Errorf("the objects and the copies of their data for each workload take %d KiB, but at most %d KiB can be written at once: "+
			"split large ConfigMaps and Secrets: %w", size>>10, maxDocumentChange>>10, errdefs.ErrResourceExhausted)
	}
	return change, p.warnings, nil
}

func (p partial) planDocuments() error {
	for _, d := range slices.Concat(p.write.GetPut(), p.write.GetDelete()) {
		if !documentName.MatchString(d.GetResource()) || !documentName.MatchString(d.GetName()) {
			return fmt.Errorf("document %s of resource %s: use 1 to 253 characters other than a slash: %w",
				text.Quote(d.GetName()), text.Quote(d.GetResource()), errdefs.ErrInvalidArgument)
		}
	}
	for _, d := range p.write.GetPut() {
		old, _ := state.Document(p.before, state.DocumentID(p.write.GetStack(), d))
		p.change.Documents = append(p.change.Documents, &clusterpb.Document{Resource: d.GetResource(), Name: d.GetName(), Content: d.GetContent(), Images: old.GetImages()})
	}
	for _, d := range p.write.GetDelete() {
		p.change.DeletedDocuments = append(p.change.DeletedDocuments, state.DocumentID(p.write.GetStack(), d))
	}
	return nil
}

func (p partial) planObjects() error {
	want, err := labelSet(p.write.GetStack(), cmp.Or(p.write.GetObjects(), new(clusterpb.ObjectSet)))
	if err := cmp.Or(stack.ValidateName(p.write.GetStack()), err, p.checkNamespace()); err != nil {
		return err
	}
	for _, ref := range slices.Concat(p.write.GetRemove(), p.leftovers()) {
		p.retire(key{ref.GetKind(), ref.GetName()})
	}
	if len(want.GetNetworks()) > 0 {
		return fmt.Errorf("a namespace cannot declare networks: %w", errdefs.ErrInvalidArgument)
	}
	if len(want.GetServices())+len(p.write.GetBalancers()) > 0 {
		if err := p.planSharedNetwork(); err != nil {
			return err
		}
	}
	// The arguments are evaluated in order, and the first error wins.
	return cmp.Or(
		each(want.GetFiles(), p.planOwnedFile), each(want.GetVolumes(), p.planClaim),
		each(want.GetServices(), p.planWorkload), each(p.write.GetBalancers(), p.planBalancer),
	)
}

// checkNamespace rejects a stack that Compose or Docker's tools deployed.
func (p partial) checkNamespace() error {
	if p.record.GetDocumentsVersion() != 0 || p.record == nil && len(state.StackServices(p.before, p.write.GetStack())) == 0 {
		return nil
	}
	return fmt.Errorf(`namespace %[1]s has the name of a Compose stack: choose another name, or run "muster stack rm %[1]s": %[2]w`,
		p.write.GetStack(), errdefs.ErrFailedPrecondition)
}

// leftovers returns all objects of the stack if the write deletes the stack's Kubernetes Namespace. The objects include
// the volumes that were created from a template.
func (p partial) leftovers() (refs []*clusterpb.ObjectRef) {
	if !slices.ContainsFunc(p.write.GetDelete(), func(d *clusterpb.Document) bool { return d.GetResource() == "namespaces" }) {
		return nil
	}
	m := MembersOf(p.before, p.write.GetStack())
	for _, svc := range m.services {
		refs = append(refs, serviceKey(svc.GetSpec()).ref(svc))
	}
	for _, f := range m.files {
		refs = append(refs, fileKey(f.GetSpec()).ref(f))
	}
	for _, v := range m.volumes {
		refs = append(refs, volumeKey(v.GetSpec()).ref(v))
	}
	return append(refs, balancerRefs(p.before, p.write.GetStack())...)
}

func balancerRefs(st *state.State, name string) (refs []*clusterpb.ObjectRef) {
	for b := range state.StackBalancers(st, name) {
		refs = append(refs, key{stack.Balancer, b.GetSpec().GetName()}.ref(b))
	}
	return refs
}

// lookUp returns the object with that key, and reports whether it was written for this namespace.
func (p partial) lookUp(k key) (live object, owned bool) {
	var labels map[string]string
	switch k.kind {
	case stack.Balancer:
		return state.BalancerByName(p.before, p.write.GetStack(), k.name)
	case stack.Service:
		svc, _ := p.before.ServiceByName(k.name)
		live, labels = svc, svc.GetSpec().GetLabels()
	case stack.Volume:
		v := volumeapi.Named(p.before, k.name)
		live, labels = v, v.GetSpec().GetLabels()
	default:
		f, _ := p.before.FileByName(fileKind(k), k.name)
		live, labels = f, f.GetSpec().GetLabels()
	}
	return live, labels[stack.Label] == p.write.GetStack() && kubename.Owner(labels) != ""
}

func fileKind(k key) clusterpb.FileKind {
	if k.kind == stack.Config {
		return file.Config
	}
	return file.Secret
}

// retire schedules the removal of an object. It skips an object that the namespace does not own. An example is a
// restored volume that a PersistentVolumeClaim has used unchanged.
func (p partial) retire(k key) {
	live, owned := p.lookUp(k)
	if !owned || k.kind == stack.Network {
		return
	}
	v, _ := p.before.Volume(k.name)
	if k.kind == stack.Volume && !v.GetRemoved() && !p.isRetired(k, live) && kubename.IsRetained(v.GetSpec().GetLabels()) {
		warning := fmt.Sprintf(`%s is retained: a new claim with the same name gets its data, and "muster volume rm %s" deletes it`, k, k.name)
		if !slices.Contains(p.warnings, warning) { // the deletion of a namespace names it twice
			p.warn("%s", warning)
		}
		return
	}
	if k.kind == stack.Volume && v.GetSuccessor() != nil {
		p.change.Successors[k.name] = &raftpb.CreateVolume{}
	}
	if !p.isRetired(k, live) {
		p.change.Retired = append(p.change.Retired, k.ref(live))
	}
}

func (p partial) cancelRemoval(k key) {
	p.change.Retired = slices.DeleteFunc(p.change.GetRetired(), func(ref *clusterpb.ObjectRef) bool { return k == key{ref.GetKind(), ref.GetName()} })
}

func (p partial) isRetired(k key, live object) bool {
	return stack.Contains(p.change.GetRetired(), k.kind, live.GetId())
}

// claim checks that a declared object's labels name its owner, and that no other object has the same name.
func (p partial) claim(k key, labels map[string]string) error {
	if kubename.Owner(labels) == "" {
		return fmt.Errorf("%s needs the label %s: %w", k, kubename.OwnerLabel, errdefs.ErrInvalidArgument)
	}
	if live, owned := p.lookUp(k); live.GetId() != "" && !owned {
		return fmt.Errorf("%s already exists and was not created for namespace %s: rename the Kubernetes object, or remove the %s: %w",
			k, p.write.GetStack(), stack.Word(k.kind), errdefs.ErrFailedPrecondition)
	}
	return nil
}

func (p partial) planSharedNetwork() (err error) {
	switch n, exists := p.before.NetworkByName(kubename.Network); {
	case exists && kubename.Owner(n.GetSpec().GetLabels()) != "":
		return nil
	case exists:
		return fmt.Errorf("a user created the network %s, but the Kubernetes API needs that name for its pods: remove the network: %w",
			kubename.Network, errdefs.ErrFailedPrecondition)
	}
	create, err := network.Creation(p.before, &clusterpb.NetworkSpec{Name: kubename.Network, Labels: map[string]string{kubename.OwnerLabel: "namespaces"}})
	if err != nil {
		return err
	}
	p.change.Networks = append(p.change.Networks, create)
	p.trial, err = try(p.trial, state.CreateNetwork(create))
	return err
}

// planOwnedFile writes a secret or config. If a secret or config of that name is retired, it is reused. That is safe
// because its content is replaced.
func (p partial) planOwnedFile(want *clusterpb.DeclaredFile) error {
	k, planned := fileKey(want.GetSpec()), len(p.change.GetFiles())
	if err := p.claim(k, want.GetSpec().GetLabels()); err != nil {
		return err
	}
	if err := p.planFile(want); err != nil {
		return err
	}
	p.cancelRemoval(k)
	for _, put := range p.change.GetFiles()[planned:] {
		put.NoRoll = put.GetSpec().GetLive() != nil || slices.Contains(p.write.GetNoRoll(), k.name)
	}
	return nil
}

// planClaim writes a volume. If an earlier volume of that name is being removed, the new volume is created once that
// removal is complete.
func (p partial) planClaim(want *clusterpb.DeclaredVolume) error {
	k := volumeKey(want.GetSpec())
	live := volumeapi.Named(p.before, k.name)
	// Skip the ownership check for an existing volume that belongs to no stack. planVolume leaves such a volume
	// unchanged.
	if live == nil || stack.Of(live.GetSpec()) != "" {
		if err := p.claim(k, want.GetSpec().GetLabels()); err != nil {
			return err
		}
	}
	switch {
	case len(want.GetPolicy().GetSecrets()) > 0:
		return fmt.Errorf("%s: the volume of a claim cannot refer to secrets: %w", k, errdefs.ErrInvalidArgument)
	case live != nil && (live.GetRemoved() || p.isRetired(k, live)):
		p.change.Successors[k.name] = &raftpb.CreateVolume{Spec: want.GetSpec(), Policy: want.GetPolicy()}
		if !live.GetRemoved() && !volume.IsExternal(live.GetSpec()) && !volume.IsExternal(want.GetSpec()) {
			p.warn("%s belongs to a deleted claim: its data is deleted when its pods stop, and the new claim starts empty", k)
		}
		return nil
	case kubename.IsUnbound(want.GetSpec().GetOptions()) && p.isReplaceable(live):
		p.change.Retired = append(p.change.Retired, k.ref(live))
		p.change.Successors[k.name] = &raftpb.CreateVolume{Spec: want.GetSpec(), Policy: want.GetPolicy()}
		return nil
	case live != nil && (volume.IsExternal(want.GetSpec()) || stack.Of(live.GetSpec()) != "" && volume.IsExternal(live.GetSpec())):
		return fmt.Errorf(`%s already exists and is not the storage that the claim requests: rename the claim, or run "muster volume rm %s": %w`,
			k, k.name, errdefs.ErrFailedPrecondition)
	case stack.Of(live.GetSpec()) != "" && !volume.SingleNode(live):
		// A StatefulSet's pod created the volume before its claim existed. Change only its protection and its reclaim
		// policy, because a sharing mode cannot be added to an existing volume.
		next := withSettings(live, &clusterpb.DeclaredVolume{Spec: want.GetSpec()}, p.manualSettings(live, want))
		if reclaim := want.GetSpec().GetLabels()[kubename.ReclaimLabel]; reclaim != "" {
			next.Spec.Labels[kubename.ReclaimLabel] = reclaim
		}
		if p.pausedByDeletion(live, want) {
			next.Policy.Availability = volume.Active
		}
		p.updateVolume(p.list(k, live, stack.Keep), live, next)
		return nil
	}
	if kubename.IsRetained(live.GetSpec().GetLabels()) {
		want = p.reuseRetained(want)
	}
	if p.pausedByDeletion(live, want) {
		want = proto.CloneOf(want)
		proto.Merge(want, &clusterpb.DeclaredVolume{Policy: &clusterpb.VolumePolicy{Availability: volume.Active}})
	}
	// An earlier volume of this name may be gone but still listed for removal. Cancel that removal.
	p.cancelRemoval(k)
	return p.planVolume(want)
}

// isReplaceable reports whether v is the own volume of an unprovisioned claim, and nothing else has used it either.
func (p partial) isReplaceable(v *clusterpb.Volume) bool {
	d, _ := state.Document(p.before, p.write.GetStack()+"/"+kubename.Owner(v.GetSpec().GetLabels()))
	return kubeclaim.StateOf(d).Unprovisioned && kubeclaim.IsBlank(v) &&
		len(state.VolumeHolders(p.before, v.GetId())) == 0 && len(state.VolumeTasks(p.before)[v.GetId()]) == 0
}

// reuseRetained returns the declaration of a claim whose volume is retained. The volume keeps that policy unless the claim
// sets another.
func (p partial) reuseRetained(want *clusterpb.DeclaredVolume) *clusterpb.DeclaredVolume {
	want = proto.CloneOf(want)
	labels := want.GetSpec().GetLabels()
	labels[kubename.ReclaimLabel] = cmp.Or(labels[kubename.ReclaimLabel], kubename.Retain)
	if !state.HasDocument(p.before, p.write.GetStack(), kubename.Owner(labels)) {
		p.warn("%s was retained from a deleted claim: the new claim has its data", volumeKey(want.GetSpec()))
	}
	return want
}

// pausedByDeletion reports whether a new claim finds its volume paused. The deletion of an earlier claim has then paused
// the volume, and a recovery has canceled the removal.
func (p partial) pausedByDeletion(live *clusterpb.Volume, want *clusterpb.DeclaredVolume) bool {
	return volume.Availability(live) == volume.Pause && !state.HasDocument(p.before, p.write.GetStack(), kubename.Owner(want.GetSpec().GetLabels()))
}

func (p partial) planWorkload(want *clusterpb.DeclaredService) error {
	k, next := serviceKey(want.GetSpec()), want.GetSpec()
	if err := p.claim(k, next.GetLabels()); err != nil {
		return err
	}
	// The size is limited because a service and its history must fit in one snapshot item.
	if size := proto.Size(next); size > maxChange {
		return fmt.Errorf("%s takes %d KiB: at most %d KiB are allowed: %w", k, size>>10, maxChange>>10, errdefs.ErrInvalidArgument)
	}
	live, exists := p.before.ServiceByName(k.name)
	if exists && (p.isRetired(k, live) || spec.Mode(live.GetSpec()) != spec.Mode(next)) {
		p.retire(k)
		live = nil
	}
	withNewFiles, _ := p.trial.Service(live.GetId())
	if err := cmp.Or(service.Settle(p.trial, withNewFiles, next), keepReplicas(live, want)); err != nil {
		return k.wrap(err)
	}
	put := &raftpb.PutService{
		Id: cmp.Or(live.GetId(), id.New()), Version: live.GetVersion(), Spec: next, Restarts: live.GetRestarts(),
		Images: p.pinImages(live, next), Files: p.rolledFiles(live),
	}
	p.recordImages(put)
	if paused := slices.Contains(p.write.GetPaused(), k.name); paused != live.GetPausedToZero() {
		p.change.Paused[put.GetId()] = paused
	}
	if live != nil && proto.Equal(declareService(live), want) {
		// The service needs no write. If its secrets or configs have new content, the state machine updates the
		// service.
		return nil
	}
	p.change.Services = append(p.change.Services, put)
	if want.GetAutoscale() != nil {
		p.change.Policies[put.GetId()] = want.GetAutoscale()
	}
	return nil
}

// keepReplicas gives an autoscaled service its current replica count, within the bounds of its policy.
func keepReplicas(live *clusterpb.Service, want *clusterpb.DeclaredService) error {
	policy := want.GetAutoscale()
	if policy == nil {
		return nil
	}
	if err := autoscale.Validate(policy, want.GetSpec()); err != nil {
		return err
	}
	spec.SetReplicas(want.GetSpec(), autoscale.Clamp(policy, spec.Replicas(cmp.Or(live.GetSpec(), want.GetSpec()))))
	return nil
}

// rolledFiles returns the new revisions of secrets and configs that require a service's tasks to be replaced. The
// revisions are written together with the spec, so that there is only one rollout.
func (p partial) rolledFiles(live *clusterpb.Service) (files []*clusterpb.ResolvedFile) {
	for _, put := range p.change.GetFiles() {
		uses := slices.ContainsFunc(live.GetFiles(), func(f *clusterpb.ResolvedFile) bool { return f.GetFileId() == put.GetId() })
		if f, ok := p.trial.File(put.GetId()); ok && uses && !put.GetNoRoll() && !spec.IsJob(live.GetSpec()) {
			files = append(files, state.ResolveFile(f))
		}
	}
	return files
}

func countPublished(ports []*clusterpb.BalancerPort) (n int) {
	for _, p := range ports {
		n += len(p.GetPublished())
	}
	return n
}

func (p partial) planBalancer(want *clusterpb.BalancerSpec) error {
	want = proto.CloneOf(want)
	want.Stack = p.write.GetStack()
	k := key{stack.Balancer, want.GetName()}
	if err := spec.ValidateBalancer(want); err != nil {
		return k.wrap(err)
	}
	if want.GetNetwork() != kubename.Network && want.GetNetwork() != "" {
		return fmt.Errorf("%s: its network must be %s: %w", k, kubename.Network, errdefs.ErrInvalidArgument)
	}
	switch live, exists := state.BalancerByName(p.before, want.GetStack(), k.name); {
	case !exists || p.isRetired(k, live):
		p.change.Balancers = append(p.change.Balancers, &raftpb.PutBalancer{Id: id.New(), Spec: want})
	case !proto.Equal(live.GetSpec(), want), countPublished(live.GetPorts()) < countPublished(want.GetPorts()): // a taken port may be free now
		p.change.Balancers = append(p.change.Balancers, &raftpb.PutBalancer{Id: live.GetId(), Spec: want})
	}
	return nil
}
