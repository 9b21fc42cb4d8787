// Package translate plans writes of Kubernetes objects. A plan contains the documents to store and the services,
// secrets, configs, volumes and balancers that implement them. The package does no I/O. See DESIGN.md.
package translate

import (
	"encoding/json"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/stack"
)

// State is the stored state from which a write is planned. Plan does not modify the results of its methods.
type State interface {
	// Objects returns the stored objects of a namespace, including the Namespace itself, in any order.
	Objects(namespace string) []kinds.Object
	// List returns the stored objects of a resource in all namespaces, in any order.
	List(resource string) []kinds.Object
	// Services returns the services of the namespace's workloads, in any order.
	Services(namespace string) []*clusterpb.Service
	// Tasks returns the tasks of the service with that name, in any order.
	Tasks(service string) []*clusterpb.Task
	// NodeWith returns the hostname of the node that last used a host directory as the named volume, or "".
	NodeWith(volume, directory string) string
	// IsUsed reports whether the own volume of a claim may have data, or a placed pod mounts it.
	IsUsed(claim *corev1.PersistentVolumeClaim) bool
	// RootCA returns the cluster's root certificates as PEM.
	RootCA() string
	// HasRouteOptions reports whether the cluster's state format can store the options of routes.
	HasRouteOptions() bool
	// OrdersWildcards reports whether the cluster can order wildcard certificates.
	OrdersWildcards() bool
}

// Write is a change of one object.
type Write struct {
	// Object is in the stored API version and is defaulted, prepared and valid. If Delete is set, only its type,
	// namespace and name are read.
	Object kinds.Object
	// Delete deletes the object and its dependents instead of storing it.
	Delete bool
	// Orphan makes the deletion of a workload keep its pods.
	Orphan bool
	// Task is set if Object is a workload's pod. The write stores only its labels and annotations, in this task.
	Task *clusterpb.Task
	// ReplacesTemplate is set for a patch that replaces the entire pod template. If the result is the template of an
	// existing revision, the write is an undo.
	ReplacesTemplate bool
	// Now is the creation time of generated objects.
	Now time.Time
	// Submitted is the manifest or the patch as its author wrote it, if known. It affects only warnings.
	Submitted []byte
	// Late selects the PersistentVolumes that may later take the claims that the write creates.
	Late binding.Late

	// apply plans a write that [Due] returned.
	apply func(*planner, kinds.Object)
}

// Due returns the writes that the state requires although no user requests them. Each is planned from s, so call Due
// again after one of them has been committed.
func Due(s State) []Write {
	return slices.Concat(unsafeRollouts(s), LateBindings(s), bindings(s), unrecordedPolicies(s), emptyOrphans(s), longHistories(s), claimedIngresses(s))
}

// Result is a planned write.
type Result struct {
	// Request lacks only index and dry_run.
	Request *kubepb.WriteDocumentsRequest
	// Object is the object as the request stores it. A Deployment has gained its revision annotation. Object is nil
	// for a deletion.
	Object kinds.Object
	// Warnings are single lines. Most start with the path of a field.
	Warnings []string
}

// Plan translates a write. It returns errors if muster cannot implement the object, or if the write would make the
// translation of another object invalid.
func Plan(s State, w Write) (Result, field.ErrorList) {
	namespace := w.Object.GetNamespace()
	if _, ok := w.Object.(*corev1.Namespace); ok {
		namespace = w.Object.GetName()
	}
	p := &planner{
		now: w.Now, submitted: w.Submitted, replacesTemplate: w.ReplacesTemplate, request: &kubepb.WriteDocumentsRequest{Stack: namespace},
		objects: Objects(s, namespace), services: make(map[string]*clusterpb.Service),
		storage: sync.OnceValue(func() *binding.Inventory { return binding.New(s.List) }), tasks: s.Tasks, isUsed: s.IsUsed, late: w.Late,
	}
	for _, svc := range s.Services(namespace) {
		p.services[svc.GetSpec().GetName()] = svc
	}
	var result Result
	switch {
	case w.Orphan:
		p.orphan(w.Object)
	case w.Delete:
		p.delete(w.Object)
	case w.Task != nil:
		p.editPod(w.Object, w.Task)
		result.Object = w.Object
	case w.apply != nil:
		w.apply(p, w.Object)
		result.Object = w.Object
	default:
		result.Object = p.put(w.Object)
	}
	if len(p.report.Errors) > 0 {
		if policy, ok := w.Object.(*networkingv1.NetworkPolicy); ok && !w.Delete {
			p.explainOpenPods(policy, Objects(s, namespace))
		}
		return Result{}, p.report.Errors
	}
	result.Request, result.Warnings = p.request, p.report.Warnings
	return result, nil
}

// Objects returns the stored objects of a namespace.
func Objects(s State, namespace string) *objects.Set {
	set := objects.New(namespace, s.Objects(namespace))
	set.RootCA, set.NoRouteOptions, set.AllNamespaces = s.RootCA(), !s.HasRouteOptions(), s.List
	set.OrdersWildcards = s.OrdersWildcards()
	return set
}

// planner builds the request of one write.
type planner struct {
	now              time.Time
	submitted        []byte
	replacesTemplate bool
	late             binding.Late
	// objects includes the changes that request already contains.
	objects *objects.Set
	// services are the existing services, by name.
	services map[string]*clusterpb.Service
	request  *kubepb.WriteDocumentsRequest
	tasks    func(service string) []*clusterpb.Task
	isUsed   func(*corev1.PersistentVolumeClaim) bool
	// storage returns the storage objects of all namespaces, as they were before the write.
	storage func() *binding.Inventory
	// report collects the errors and warnings about the written object.
	report verdict.Report
}

func (p *planner) put(obj kinds.Object) kinds.Object {
	obj = p.assignController(withoutPendingRoutes(obj))
	old := p.objects.Stored(obj)
	if !network.IsExternal(obj) {
		verdict.Check(obj, &p.report)
		network.CheckRestrictions(obj, old, !p.objects.NoRouteOptions, &p.report)
		checkAnnotations(obj, &p.report)
		p.checkObject(obj, old)
	}
	if len(p.report.Errors) > 0 {
		return nil
	}
	if kinds.IsOrphaned(old) {
		p.adopt(old, obj)
	}
	if d, ok := obj.(*appsv1.Deployment); ok {
		obj = p.reviseDeployment(d)
	}
	if claim, ok := obj.(*corev1.PersistentVolumeClaim); ok {
		obj = p.putClaim(claim)
	}
	routing := p.routingBefore(obj)
	p.store(obj)
	if w, ok := asWorkload(obj); ok {
		p.putWorkload(w)
	}
	p.updateDependents(old, obj)
	p.updateAddresses(old, obj)
	p.updateBalancers(routing, obj)
	return obj
}

// checkObject applies the single-object rules that cannot be expressed in package verdict's table of fields.
func (p *planner) checkObject(obj, old kinds.Object) {
	switch obj := obj.(type) {
	case *corev1.Namespace:
		p.report.Check(field.NewPath("metadata", "name"), stack.ValidateName(obj.Name))
	case *rbacv1.RoleBinding:
		checkSubjects(obj.Subjects, &p.report)
	case *rbacv1.ClusterRoleBinding:
		checkSubjects(obj.Subjects, &p.report)
	case *corev1.Secret:
		if obj.Type == corev1.SecretTypeServiceAccountToken {
			p.report.Warn(field.NewPath("type"), "no token is added to the Secret: only pods get service account tokens")
		}
		network.CheckSecret(obj, p.objects, &p.report)
		network.CheckReferenced(obj, p.objects, &p.report)
	case *corev1.ConfigMap:
		network.CheckReferenced(obj, p.objects, &p.report)
	case *corev1.PersistentVolume:
		was, _ := old.(*corev1.PersistentVolume)
		checkVolume(obj, &p.report)
		p.checkClaimsOf(obj, was)
	case *storagev1.StorageClass:
		checkClass(obj, &p.report)
	case *corev1.Service:
		was, _ := old.(*corev1.Service)
		network.CheckService(obj, was, &p.report)
	case *networkingv1.NetworkPolicy:
		network.CheckPolicy(obj, &p.report)
	case *networkingv1.Ingress:
		network.CheckIngress(obj, p.objects, &p.report)
	case *networkingv1.IngressClass:
		network.CheckClass(obj, p.objects, &p.report)
	case *autoscalingv2.HorizontalPodAutoscaler:
		p.checkAutoscaler(obj)
	}
}

func (p *planner) delete(obj kinds.Object) {
	if _, ok := obj.(*corev1.Namespace); ok {
		for _, member := range p.objects.All() {
			p.discard(member)
		}
		return
	}
	if _, ok := obj.(*networkingv1.IngressClass); ok {
		network.CheckClassDeletion(obj.GetName(), p.objects, &p.report)
	}
	routing := p.routingBefore(obj)
	old := p.objects.Stored(obj)
	// Continue even if the object is not stored, because a StatefulSet's volume can exist without its claim.
	if old == nil {
		old = obj
	}
	p.discard(old)
	if w, ok := asWorkload(old); ok {
		p.discardGenerated(w)
	}
	if e := objects.Get[*network.Endpoints](p.objects, obj.GetName()); e != nil && kinds.Of(obj).Plural == kinds.Services {
		p.discard(e)
	}
	p.updateDependents(old, nil)
	p.updateAddresses(old, nil)
	p.updateBalancers(routing, obj)
}

// store adds a document to the request.
func (p *planner) store(obj kinds.Object) {
	content, err := json.Marshal(obj)
	if err != nil {
		p.report.Errors = append(p.report.Errors, field.InternalError(nil, err))
	}
	p.objects.Put(obj)
	p.cancelPut(obj)
	p.request.Put = append(p.request.Put, &clusterpb.Document{Resource: kinds.Of(obj).Plural, Name: obj.GetName(), Content: content})
}

// cancelPut takes an earlier version of a document out of the request.
func (p *planner) cancelPut(obj kinds.Object) {
	p.request.Put = slices.DeleteFunc(p.request.Put, func(d *clusterpb.Document) bool {
		return d.GetName() == obj.GetName() && d.GetResource() == kinds.Of(obj).Plural
	})
}

// discard removes a document and the muster objects that it translates to.
func (p *planner) discard(obj kinds.Object) {
	p.objects.Delete(obj)
	p.cancelPut(obj)
	p.request.Delete = append(p.request.Delete, &clusterpb.Document{Resource: kinds.Of(obj).Plural, Name: obj.GetName()})
	switch obj := obj.(type) {
	case *corev1.Service:
		p.remove(clusterpb.ObjectRef_KIND_BALANCER, obj.GetName())
	case *corev1.PersistentVolumeClaim:
		// The leader keeps a volume that has the policy Retain, but a new class may not be recorded in the volume yet.
		if obj.Annotations[reclaimAnnotation] != "" || binding.IsStatic(obj) || !p.storage().Retains(obj) {
			p.remove(clusterpb.ObjectRef_KIND_VOLUME, names.Volume(p.objects.Namespace, obj.GetName()))
		}
	}
	if w, ok := asWorkload(obj); ok {
		p.remove(clusterpb.ObjectRef_KIND_SERVICE, w.service())
		p.removeUnusedFiles(w, nil)
	}
}

func (p *planner) remove(kind clusterpb.ObjectRef_Kind, name string) {
	p.request.Remove = append(p.request.Remove, &clusterpb.ObjectRef{Kind: kind, Name: name})
}

// declared returns the request's set of muster objects, and creates the set on first use. The set stays nil in a write
// that changes only documents.
func (p *planner) declared() *clusterpb.ObjectSet {
	if p.request.GetObjects() == nil {
		p.request.Objects = &clusterpb.ObjectSet{}
	}
	return p.request.GetObjects()
}
