package view

import (
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/binding"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

const (
	// className is the name of the built-in StorageClass and IngressClass.
	className      = "muster"
	defaultAccount = "default"
)

// renderBuiltins returns the objects that exist without a document. They are as old as the oldest node.
func (s *State) renderBuiltins() []kinds.Object {
	created := metav1.NewTime(time.Unix(0, 0))
	if all := s.nodes.oldestFirst(); len(all) > 0 {
		created = timeOf(all[0].GetCreatedAt())
	}
	meta := func(resource, name string, annotations map[string]string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Name: name, UID: derivedUID(resource, name), CreationTimestamp: created, Annotations: annotations}
	}
	isDefault := strconv.FormatBool(network.NewClasses(s.Objects("")).ExternalDefault() == "")
	list := []kinds.Object{
		&networkingv1.IngressClass{
			ObjectMeta: meta(kinds.IngressClasses, className, map[string]string{networkingv1.AnnotationIsDefaultIngressClass: isDefault}),
			Spec:       networkingv1.IngressClassSpec{Controller: network.Controller},
		},
	}
	hasOtherDefault := slices.ContainsFunc(s.Objects(""), func(obj kinds.Object) bool {
		class, ok := obj.(*storagev1.StorageClass)
		return ok && binding.IsDefault(class)
	})
	for _, class := range binding.BuiltinClasses() {
		class.ObjectMeta = meta(kinds.StorageClasses, class.Name, nil)
		if class.Name == className {
			class.Annotations = map[string]string{binding.DefaultAnnotation: strconv.FormatBool(!hasOtherDefault)}
		}
		if s.stored(Key{Resource: kinds.StorageClasses, Name: class.Name}) == nil {
			list = append(list, class)
		}
	}
	for _, name := range kubename.BuiltinNamespaces() {
		if s.stored(Key{Resource: kinds.Namespaces, Name: name}) != nil {
			continue
		}
		namespace := &corev1.Namespace{
			ObjectMeta: meta(kinds.Namespaces, name, nil),
			Spec:       corev1.NamespaceSpec{Finalizers: []corev1.FinalizerName{corev1.FinalizerKubernetes}},
			Status:     corev1.NamespaceStatus{Phase: corev1.NamespaceActive},
		}
		namespace.Labels = map[string]string{corev1.LabelMetadataName: namespace.Name}
		list = append(append(list, namespace), s.namespaceObjects(namespace)...)
	}
	return list
}

// completeClaim reports a claim as bound, because its volume is declared in the same log entry. A claim for a
// PersistentVolume keeps its stored status.
func completeClaim(c *corev1.PersistentVolumeClaim) {
	if binding.IsStatic(c) {
		return
	}
	c.Status = corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound, AccessModes: c.Spec.AccessModes, Capacity: c.Spec.Resources.Requests}
}

// claimVolumes returns the volumes that a StatefulSet's claim templates add to the pod of a task.
func claimVolumes(s *appsv1.StatefulSet, t *clusterpb.Task) (volumes []corev1.Volume) {
	for i := range s.Spec.VolumeClaimTemplates {
		name := s.Spec.VolumeClaimTemplates[i].Name
		claim := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: names.Claim(name, s.Name, strconv.Itoa(int(t.GetSlot())-1))}
		volumes = append(volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: claim}})
	}
	return volumes
}

// withClaimVolumes returns all volumes of a StatefulSet's pod. A claim template replaces the declared volume of its name.
func withClaimVolumes(declared []corev1.Volume, s *appsv1.StatefulSet, t *clusterpb.Task) []corev1.Volume {
	volumes := claimVolumes(s, t)
	for _, v := range declared {
		if !slices.ContainsFunc(volumes, func(other corev1.Volume) bool { return other.Name == v.Name }) {
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// SetsWithoutClaims returns the StatefulSets that have a pod without its claim. It ignores a pod that still uses the
// volume of a deleted claim.
func (s *State) SetsWithoutClaims() (keys []Key) {
	for _, w := range s.workloads.byName {
		set, ok := w.owner.(*appsv1.StatefulSet)
		if !ok {
			continue
		}
		missing := func(v corev1.Volume) bool {
			name := v.PersistentVolumeClaim.ClaimName
			old := s.volumes[names.Volume(set.Namespace, name)]
			isPaused := !old.GetRemoved() && old.GetPolicy().GetAvailability() == volume.Pause // until the deleted claim's pod has stopped
			return s.stored(Key{kinds.PersistentVolumeClaims, set.Namespace, name}) == nil && !isPaused
		}
		for p := range w.podsOfSlots(1, 1+int(w.service.GetSpec().GetReplicated().GetReplicas())) {
			if p.active() && slices.ContainsFunc(claimVolumes(set, p.Task), missing) {
				keys = append(keys, w.key)
				break
			}
		}
	}
	return keys
}
