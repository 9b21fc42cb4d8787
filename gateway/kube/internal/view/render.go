package view

import (
	"reflect"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

type unitKind uint8

// The kinds of units. Each comment lists the fields of [unit] that the kind uses, and then the objects that it renders.
const (
	documentUnit  unitKind = iota // key: a stored object and the objects derived from it alone
	slotUnit                      // workload, number: the pods of a slot and their events
	sliceUnit                     // key, workload, number: a Service's EndpointSlices for a range of slots
	endpointsUnit                 // key: a Service's Endpoints
	nodeUnit                      // id: a Node
	builtinUnit                   // the objects that exist without a document
	rolesUnit                     // the built-in ClusterRoles
)

// unit is a group of objects that are rendered together.
type unit struct {
	kind     unitKind
	number   uint32
	key      Key
	id       string
	workload *workload
}

// output identifies an object that a unit has rendered.
type output struct {
	key Key
	uid types.UID
}

// flush renders the marked units. Removals come first, because a name can pass from one unit to another.
func (s *State) flush() []Change {
	var puts []Change
	previous := make(map[output]bool)
	var current []output
	for u := range s.dirty {
		for _, o := range s.outputs[u] {
			previous[o] = true
		}
		delete(s.outputs, u)
		for _, obj := range s.render(u) {
			r := kinds.Of(obj)
			obj.GetObjectKind().SetGroupVersionKind(r.GroupVersionKind)
			o := output{Key{r.Plural, obj.GetNamespace(), obj.GetName()}, obj.GetUID()}
			s.outputs[u], current = append(s.outputs[u], o), append(current, o)
			puts = append(puts, Change{o.key, obj})
		}
	}
	s.dirty = make(map[unit]bool)
	for _, o := range current {
		delete(previous, o)
	}
	removals := make([]Change, 0, len(previous))
	for o := range previous {
		removals = append(removals, Change{Key: o.key})
	}
	byKey := func(a, b Change) int { return a.Key.compare(b.Key) }
	slices.SortFunc(removals, byKey)
	slices.SortFunc(puts, byKey)
	return append(removals, puts...)
}

func (s *State) render(u unit) []kinds.Object {
	switch u.kind {
	case documentUnit:
		return s.renderDocument(u.key)
	case slotUnit:
		return u.workload.renderSlot(u.number)
	case sliceUnit:
		return s.renderSlices(u.key, u.workload, u.number)
	case endpointsUnit:
		return s.renderEndpoints(u.key)
	case nodeUnit:
		if n := s.nodes.byID[u.id]; n != nil {
			return []kinds.Object{renderNode(n, s.nodes.names[u.id])}
		}
	case builtinUnit:
		return s.renderBuiltins()
	case rolesUnit:
		return s.renderBuiltInRoles()
	}
	return nil
}

func (s *State) renderDocument(key Key) []kinds.Object {
	stored, w := s.stored(key), s.workloads.of(key)
	if stored == nil || kinds.IsOrphaned(stored) || key.Resource == kinds.Pods && w != nil {
		// A bare Pod is rendered with its slot instead, because the pod remains after its document is deleted.
		return nil
	}
	if key.Resource == kinds.Endpoints {
		return nil // see renderEndpoints
	}
	list := []kinds.Object{s.Preview(stored, nil)}
	s.completeRBAC(key, list[0])
	if owner, ok := ownerOf(key, stored); ok && kinds.IsOrphaned(s.stored(owner)) {
		list[0].SetOwnerReferences(nil)
	}
	switch obj := stored.(type) {
	case *batchv1.CronJob:
		for _, run := range s.Runs(obj) {
			list = append(list, run)
		}
	case *corev1.Namespace:
		list = append(list, s.namespaceObjects(obj)...)
	}
	for _, obj := range slices.Clone(list) {
		list = append(list, w.workloadEvents(obj)...)
	}
	return append(list, restrictionEvents(stored, s.HasRouteOptions())...)
}

// Preview returns a shallow copy of obj with the status and the live values that it would have if it were stored. For a
// Service, the balancer argument replaces the current balancer if the argument is not nil.
func (s *State) Preview(obj kinds.Object, balancer *clusterpb.Balancer) kinds.Object {
	key := Key{kinds.Of(obj).Plural, obj.GetNamespace(), obj.GetName()}
	out := shallowCopy(obj)
	switch o := out.(type) {
	case *corev1.Service:
		if balancer == nil {
			balancer = s.balancers[key]
		}
		completeService(o, balancer, s.nodes.addresses)
	case *networkingv1.Ingress:
		if !network.IsExternal(o) {
			o.Status = ingressStatus(s.nodes.addresses)
		}
	case *corev1.Namespace:
		o.Status = corev1.NamespaceStatus{Phase: corev1.NamespaceActive}
		if o.DeletionTimestamp != nil {
			o.Status.Phase = corev1.NamespaceTerminating
		}
	case *corev1.PersistentVolumeClaim:
		completeClaim(o)
	case *corev1.PersistentVolume:
		o.Status = corev1.PersistentVolumeStatus{Phase: s.volumePhase(o)}
	case *autoscalingv2.HorizontalPodAutoscaler:
		target := o.Spec.ScaleTargetRef
		o.Status = autoscalerStatus(o, s.workloads.of(Key{workloadResources[target.Kind], o.Namespace, target.Name}))
	case *policyv1.PodDisruptionBudget:
		o.Status = budgetStatus(o, s.workloads.in(o.Namespace))
	case *appsv1.ReplicaSet:
		owner, _ := ownerOf(key, o)
		appsRenderer{s.workloads.live(owner)}.completeReplicaSet(o)
	default:
		s.workloads.live(key).complete(out, &s.nodes)
	}
	return out
}

// complete sets the status and the live values of a workload's object. It ignores other objects.
func (w *workload) complete(obj kinds.Object, all *nodes) {
	switch o := obj.(type) {
	case *appsv1.Deployment:
		appsRenderer{w}.completeDeployment(o)
	case *appsv1.StatefulSet:
		appsRenderer{w}.completeStatefulSet(o)
	case *appsv1.DaemonSet:
		appsRenderer{w}.completeDaemonSet(o, all)
	case *batchv1.Job:
		jobRenderer{w}.completeJob(o)
	case *batchv1.CronJob:
		jobRenderer{w}.completeCronJob(o)
	case *corev1.Pod:
		o.Status = corev1.PodStatus{Phase: corev1.PodPending, QOSClass: qosClass(&o.Spec)}
		for p := range w.pods() {
			o.Spec.NodeName, o.Status = p.node, p.status()
		}
	}
}

func shallowCopy(obj kinds.Object) kinds.Object {
	original := reflect.ValueOf(obj).Elem()
	copied := reflect.New(original.Type())
	copied.Elem().Set(original)
	out, _ := reflect.TypeAssert[kinds.Object](copied)
	return out
}

// derivedUID returns the UID of a computed object: a UUID that depends only on parts.
func derivedUID(parts ...string) types.UID { return types.UID(kubename.DerivedUID(parts...)) }

// timeOf returns the first of the timestamps that is set, in the resolution of the API, or the zero time.
func timeOf(candidates ...*timestamppb.Timestamp) metav1.Time {
	for _, t := range candidates {
		if t != nil {
			return metav1.Unix(t.GetSeconds(), 0)
		}
	}
	return metav1.Time{}
}

// later returns the later of two times.
func later(a, b metav1.Time) metav1.Time {
	if b.After(a.Time) {
		return b
	}
	return a
}

func conditionStatus(holds bool) corev1.ConditionStatus {
	if holds {
		return corev1.ConditionTrue
	}
	return corev1.ConditionFalse
}

// controlledBy returns the ownerReferences of an object that owner controls.
func controlledBy(owner kinds.Object) []metav1.OwnerReference {
	return []metav1.OwnerReference{*metav1.NewControllerRef(owner, kinds.Of(owner).GroupVersionKind)}
}
