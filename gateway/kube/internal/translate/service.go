package translate

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/podspec"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	"github.com/muster/muster/internal/task/spreading"
	"github.com/muster/muster/internal/volume/hostdata"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// putWorkload translates the written workload.
func (p *planner) putWorkload(w workload) {
	w = p.resolve(w)
	switch obj := w.object.(type) {
	case *appsv1.StatefulSet:
		checkStatefulSet(obj, &p.report)
		p.reviseController(w)
	case *appsv1.DaemonSet:
		p.reviseController(w)
	case *appsv1.Deployment:
		if obj.Spec.Paused {
			// Check the new template now, so that it is not rejected later, when the rollout resumes.
			next := w.Workload
			next.Template = &obj.Spec.Template
			if podspec.Translate(next, p.objects, &p.report); len(p.report.Errors) > 0 {
				return
			}
		}
	}
	p.declareService(w, true, &p.report)
}

// declareService adds a workload's service and files to the request. Unless the workload itself is written, the service
// keeps its replica count and its paused state. The reason is that the autoscaler and muster's commands change these
// two settings without writing the workload.
func (p *planner) declareService(w workload, written bool, r *verdict.Report) {
	live := p.services[w.service()]
	pod := podspec.Translate(w.Workload, p.objects, r)
	s := &clusterpb.ServiceSpec{
		Name: w.service(), Labels: names.Labels(p.objects.Namespace, w.Resource, w.Name), EndpointMode: clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR,
		Task: pod.Task, Ports: pod.Ports, Blocked: pod.Blocked, TaskLabels: namespaceLabels(p.objects), Orphaned: kinds.IsOrphaned(w.object),
	}
	s.Task.Restart = restartPolicy(w.Template.Spec.RestartPolicy)
	paused := p.setMode(s, w, r)
	followImages(s, w, r)
	annotateUpdate(s, w, r)
	for annotation, label := range map[string]string{hostdata.AllowSplitAnnotation: hostdata.AllowSplitLabel, spreading.Annotation: spreading.Label} {
		if value := merge(w.Template.Annotations, w.object.GetAnnotations())[annotation]; value != "" {
			s.Labels[label] = value
		}
	}
	if !written {
		paused = live.GetPausedToZero()
		if s.GetReplicated() != nil {
			spec.SetReplicas(s, spec.Replicas(live.GetSpec()))
		}
	}
	p.keepOneWriter(s, w.object, r)
	if !w.Template.Spec.HostNetwork { // network policies do not apply to such pods in Kubernetes either
		s.Isolated, s.AllowFrom = network.Policy(p.objects, w.Labels, s.GetTask().GetNamedPorts())
	}
	s.TaskPolicies = p.taskPolicies(w, s.GetTask())
	s.PreemptionBudget = preemptionBudget(p.objects, w, s)
	declared := &clusterpb.DeclaredService{Spec: s, Autoscale: p.autoscalePolicy(w, s)}
	if len(r.Errors) == 0 {
		r.Check(w.Path, validate(declared))
	}
	if set, ok := w.object.(*appsv1.StatefulSet); ok && !s.GetOrphaned() {
		p.updateClaims(set, s.GetTask(), max(spec.Replicas(s), declared.GetAutoscale().GetMax()), r)
	}
	p.declared().Services = append(p.declared().Services, declared)
	if paused {
		p.request.Paused = append(p.request.Paused, s.GetName())
	}
	p.declareFiles(w, pod)
	p.declareRevision(w)
}

func validate(s *clusterpb.DeclaredService) error {
	if err := spec.ValidateService(s.GetSpec()); err != nil || s.GetAutoscale() == nil {
		return err
	}
	return autoscale.Validate(s.GetAutoscale(), s.GetSpec())
}

func namespaceLabels(set *objects.Set) map[string]string {
	var labels map[string]string
	if namespace := objects.Get[*corev1.Namespace](set, set.Namespace); namespace != nil {
		labels = namespace.Labels
	}
	return names.NamespaceLabels(set.Namespace, labels)
}

// setMode applies the settings that depend on the workload's kind. It reports whether no pod may run.
func (p *planner) setMode(s *clusterpb.ServiceSpec, w workload, r *verdict.Report) (paused bool) {
	switch obj := w.object.(type) {
	case *appsv1.Deployment:
		setDeployment(s, obj)
		return len(owned[*appsv1.ReplicaSet](p.objects, obj)) == 0 // no ReplicaSet: paused since creation
	case *appsv1.StatefulSet:
		setStatefulSet(s, obj)
	case *appsv1.DaemonSet:
		setDaemonSet(s, obj)
	case *batchv1.Job:
		setJob(s, &obj.Spec)
		if w.Live != nil && w.Live.GetRestart().GetMaxAttempts() != s.GetTask().GetRestart().GetMaxAttempts() {
			s.Task.Restart = w.Live.GetRestart() // keep the old policy, because a new one would run the Job again
			s.Job.Rules.MaxFailures = w.Live.GetRestart().GetMaxAttempts()
			r.Warn(field.NewPath("spec", "backoffLimit"), "ignored: the Job keeps the limit that it was created with")
		}
		return isTrue(obj.Spec.Suspend) || valueOr(obj.Spec.Parallelism, 1) == 0
	case *batchv1.CronJob:
		setCronJob(s, obj, r)
		return valueOr(obj.Spec.JobTemplate.Spec.Parallelism, 1) == 0 || isTrue(obj.Spec.JobTemplate.Spec.Suspend)
	case *corev1.Pod:
		spec.SetReplicas(s, 1)
		s.TaskLabels, s.Update = merge(obj.Labels, s.GetTaskLabels()), updateConfig(s, 0, 1)
	}
	return false
}

func (p *planner) declareFiles(w workload, pod podspec.Pod) {
	p.declared().Files = append(p.declared().Files, pod.Files...)
	for _, f := range pod.Files {
		// New file content must not trigger a rollout of a bare Pod or a Job, because replacing the pod would run the
		// workload again.
		if name := f.GetSpec().GetName(); slices.Contains(pod.NoRoll, name) || !w.rolls() {
			p.request.NoRoll = append(p.request.NoRoll, name)
		}
	}
	p.removeUnusedFiles(w, pod.Task)
}

// rolls reports whether the workload replaces its pods in a rolling update.
func (w workload) rolls() bool {
	switch w.object.(type) {
	case *appsv1.Deployment, *appsv1.StatefulSet, *appsv1.DaemonSet:
		return true
	}
	return false
}

// removeUnusedFiles removes a workload's secrets and configs, except those that next still uses. next may be nil.
func (p *planner) removeUnusedFiles(w workload, next *clusterpb.TaskSpec) {
	for _, ref := range podspec.Files(p.services[w.service()].GetSpec().GetTask()) {
		used := slices.ContainsFunc(podspec.Files(next), func(other *clusterpb.FileReference) bool { return podspec.SameFile(ref, other) })
		switch {
		case used || !names.IsFileOf(w.service(), ref.GetName()):
		case ref.GetKind() == file.Secret:
			p.remove(clusterpb.ObjectRef_KIND_SECRET, ref.GetName())
		default:
			p.remove(clusterpb.ObjectRef_KIND_CONFIG, ref.GetName())
		}
	}
}

func isTrue(p *bool) bool { return p != nil && *p }

func valueOr[T any](p *T, unset T) T {
	if p == nil {
		return unset
	}
	return *p
}
