package translate

import (
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
)

// workload is an object that runs pods.
type workload struct {
	podspec.Workload
	object kinds.Object
	// revision is the hash of Template, for the kinds that keep revisions.
	revision string
	// otherLabels has the labels of the pods that were edited or may keep an earlier template.
	otherLabels []map[string]string
}

// asWorkload returns a workload whose pods have only the labels of its template. [planner.resolve] completes it.
func asWorkload(obj kinds.Object) (workload, bool) {
	w := workload{object: obj}
	w.Path = field.NewPath("spec", "template", "spec")
	switch obj := obj.(type) {
	case *appsv1.Deployment:
		w.Template = &obj.Spec.Template
	case *appsv1.StatefulSet:
		w.Template = &obj.Spec.Template
	case *appsv1.DaemonSet:
		w.Template = &obj.Spec.Template
	case *batchv1.Job:
		w.Template = &obj.Spec.Template
	case *batchv1.CronJob:
		w.Template, w.Path = &obj.Spec.JobTemplate.Spec.Template, field.NewPath("spec", "jobTemplate", "spec", "template", "spec")
	case *corev1.Pod:
		w.Template, w.Path = &corev1.PodTemplateSpec{ObjectMeta: obj.ObjectMeta, Spec: obj.Spec}, field.NewPath("spec")
	default:
		return w, false
	}
	w.Resource, w.Name, w.UID, w.Labels = kinds.Of(obj).Plural, obj.GetName(), obj.GetUID(), w.Template.Labels
	return w, true
}

// SharesProcesses reports whether obj is a workload whose pods set shareProcessNamespace.
func SharesProcesses(obj kinds.Object) bool {
	w, ok := asWorkload(obj)
	return ok && isTrue(w.Template.Spec.ShareProcessNamespace)
}

// ResolvesFromHost reports whether obj is a workload whose pods have hostNetwork and use the cluster's DNS.
func ResolvesFromHost(obj kinds.Object) bool {
	w, ok := asWorkload(obj)
	return ok && w.Template.Spec.HostNetwork && w.Template.Spec.DNSPolicy == corev1.DNSClusterFirstWithHostNet
}

// ProjectsToken reports whether obj is a workload with a serviceAccountToken projection.
func ProjectsToken(obj kinds.Object) bool {
	isToken := func(p corev1.VolumeProjection) bool { return p.ServiceAccountToken != nil }
	w, ok := asWorkload(obj)
	return ok && slices.ContainsFunc(w.Template.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Projected != nil && slices.ContainsFunc(v.Projected.Sources, isToken)
	})
}

func (w workload) service() string { return names.Service(w.object.GetNamespace(), w.Resource, w.Name) }

// resolve selects the template that the pods run, and adds the labels and names that the workload's controller
// assigns in Kubernetes.
func (p *planner) resolve(w workload) workload {
	w.Live = p.services[w.service()].GetSpec().GetTask()
	added := make(map[string]string)
	switch obj := w.object.(type) {
	case *appsv1.Deployment:
		// Use the newest ReplicaSet's template. While the Deployment is paused, its spec may have a newer template.
		if sets := owned[*appsv1.ReplicaSet](p.objects, obj); len(sets) > 0 {
			w.Template = &sets[len(sets)-1].Spec.Template
		}
	case *appsv1.StatefulSet:
		w.revision = templateHash(w.Resource, w.Template)
		w.Hostname, w.Subdomain = names.PodTemplate(w.Resource, w.Name, nil), obj.Spec.ServiceName
		added[appsv1.ControllerRevisionHashLabelKey] = names.Revision(w.Name, w.revision)
		added[appsv1.StatefulSetPodNameLabel], added[appsv1.PodIndexLabel] = w.Hostname, names.Ordinal
		for _, claim := range obj.Spec.VolumeClaimTemplates {
			w.Claims = append(w.Claims, claim.Name)
			if p.isStaticTemplate(obj, &claim, w.Live) {
				w.StaticClaims = append(w.StaticClaims, claim.Name)
			}
		}
	case *appsv1.DaemonSet:
		w.revision = templateHash(w.Resource, w.Template)
		added[appsv1.ControllerRevisionHashLabelKey] = w.revision
	case *batchv1.Job:
		if isIndexed(&obj.Spec) {
			added[batchv1.JobCompletionIndexAnnotation], w.Hostname = names.Ordinal, w.Name+"-"+names.Ordinal
		}
	case *batchv1.CronJob:
		job := w.Name + "-" + names.Run
		added[batchv1.JobNameLabel], added["job-name"] = job, job
		if isIndexed(&obj.Spec.JobTemplate.Spec) {
			added[batchv1.JobCompletionIndexAnnotation], w.Hostname = names.Ordinal, job+"-"+names.Ordinal
		}
	}
	w.Labels = merge(w.Template.Labels, added)
	w.otherLabels = append(p.editedLabels(w), retainedLabels(w, p.tasks(w.service()))...)
	return w
}

func merge(list ...map[string]string) map[string]string {
	out := make(map[string]string)
	for _, m := range list {
		maps.Copy(out, m)
	}
	return out
}

// updateDependents repeats the translation of the workloads that depend on an object. Either old or next may be nil.
func (p *planner) updateDependents(old, next kinds.Object) {
	before, after := dependency(p.objects, old, next), dependency(p.objects, next, old)
	if before == nil && after == nil {
		return
	}
	for _, obj := range p.objects.All() {
		w, ok := asWorkload(obj)
		// Skip a workload that has no service, because creating the service could run a finished Job again.
		if !ok || p.services[w.service()] == nil {
			continue
		}
		if w = p.resolve(w); before != nil && before(w) || after != nil && after(w) {
			var r verdict.Report
			p.declareService(w, false, &r)
			for _, err := range r.Errors {
				p.report.Reject(field.NewPath("metadata", "name"), "%s/%s depends on this object and would become invalid: %s: %s", w.Resource, w.Name, err.Field, err.Detail)
			}
		}
	}
}

// Readers returns the names of the services whose workloads read a ConfigMap or Secret, which need not exist.
func Readers(s State, namespace, resource, name string) (services []string) {
	set := Objects(s, namespace)
	for _, obj := range set.All() {
		if w, ok := asWorkload(obj); ok && podspec.Uses(&w.Template.Spec, set, resource, name) {
			services = append(services, w.service())
		}
	}
	return services
}

// dependency returns a predicate, which reports whether a workload's translation reads obj. dependency returns nil if
// no translation can read obj, or if the change between obj and its other version cannot matter.
func dependency(set *objects.Set, obj, other kinds.Object) func(workload) bool {
	switch obj := obj.(type) {
	case *corev1.ConfigMap, *corev1.Secret, *corev1.PersistentVolumeClaim, *corev1.ServiceAccount:
		resource := kinds.Of(obj).Plural
		return func(w workload) bool { return podspec.Uses(&w.Template.Spec, set, resource, obj.GetName()) }
	case *networkingv1.NetworkPolicy:
		return func(w workload) bool { return network.Selects(obj, w.Labels) || network.Selects(obj, w.otherLabels...) }
	case *policyv1.PodDisruptionBudget:
		return func(w workload) bool { return objects.Matches(obj.Spec.Selector, w.Labels) }
	case *autoscalingv2.HorizontalPodAutoscaler:
		return func(w workload) bool { return scales(obj, w.object) }
	case *corev1.Namespace:
		if other == nil || !maps.Equal(obj.Labels, other.GetLabels()) {
			return func(workload) bool { return true }
		}
	}
	return nil
}

// ProbesOtherHost reports whether obj is a workload with a probe or hook that names a host other than the pod.
func ProbesOtherHost(obj kinds.Object) bool {
	w, ok := asWorkload(obj)
	return ok && slices.ContainsFunc(slices.Concat(w.Template.Spec.InitContainers, w.Template.Spec.Containers), podspec.ProbesOtherHost)
}
