package translate

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// maxMetadata limits a task's metadata, in bytes. Kubernetes allows 256 KiB of annotations.
const maxMetadata = 300 << 10

// editPod stores the labels and annotations of a workload's pod in its task.
func (p *planner) editPod(pod kinds.Object, t *clusterpb.Task) {
	path := field.NewPath("metadata")
	managed, err := json.Marshal(pod.GetManagedFields())
	p.report.Check(path, err)
	metadata := &clusterpb.TaskMetadata{Labels: pod.GetLabels(), Annotations: pod.GetAnnotations(), ManagedFields: managed}
	if proto.Size(metadata) > maxMetadata {
		p.report.Errors = append(p.report.Errors, field.TooLong(path, "", maxMetadata))
	}
	p.request.TaskMetadata = map[string]*clusterpb.TaskMetadata{t.GetId(): metadata}
	w, ok := p.workloadOf(t)
	if !ok {
		p.report.Reject(path, "the pod's workload has been deleted")
		return
	}
	if selector := selectorOf(w, t); !kinds.IsOrphaned(w.object) && !objects.Matches(selector, pod.GetLabels()) {
		p.report.Reject(path.Child("labels"), "a pod cannot leave %s/%s, so its labels must match %s: "+
			"to take a pod out of a Service, let the Service select an additional label", w.Resource, w.Name, metav1.FormatLabelSelector(selector))
	}
	same := func(a, b *clusterpb.TaskPolicy) bool { return proto.Equal(a, b) }
	if !slices.EqualFunc(p.taskPolicies(w, w.Live), p.services[w.service()].GetSpec().GetTaskPolicies(), same) {
		p.redeclare(w)
	}
}

// redeclare repeats the translation of a resolved workload, without repeating its warnings.
func (p *planner) redeclare(w workload) {
	var r verdict.Report
	p.declareService(w, false, &r)
	p.report.Errors = append(p.report.Errors, r.Errors...)
}

// workloadOf returns the resolved workload of a task.
func (p *planner) workloadOf(t *clusterpb.Task) (workload, bool) {
	for _, obj := range p.objects.All() {
		if w, ok := asWorkload(obj); ok && p.services[w.service()].GetId() == t.GetServiceId() {
			return p.resolve(w), true
		}
	}
	return workload{}, false
}

// selectorOf returns the selector by which Kubernetes' controllers would find a task's pod.
func selectorOf(w workload, t *clusterpb.Task) *metav1.LabelSelector {
	switch obj := w.object.(type) {
	case *appsv1.Deployment:
		const hash = appsv1.DefaultDeploymentUniqueLabelKey
		return metav1.CloneSelectorAndAddLabel(obj.Spec.Selector, hash, t.GetSpec().GetLabels()[hash])
	case *appsv1.StatefulSet:
		return obj.Spec.Selector
	case *appsv1.DaemonSet:
		return obj.Spec.Selector
	case *batchv1.Job:
		return obj.Spec.Selector
	}
	return &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: batchv1.JobNameLabel, Operator: metav1.LabelSelectorOpExists}}}
}

// editedLabels returns the labels of a workload's edited pods, as they are after the write.
func (p *planner) editedLabels(w workload) (list []map[string]string) {
	for _, t := range p.tasks(w.service()) {
		if m := cmp.Or(p.request.GetTaskMetadata()[t.GetId()], t.GetMetadata()); m != nil && !lifecycle.Ended(t.GetStatus().GetState()) {
			list = append(list, m.GetLabels())
		}
	}
	return list
}

// retainedLabels returns the labels of the templates that a workload's pods may keep indefinitely. Ended tasks count,
// because their successors can have the same template.
func retainedLabels(w workload, tasks []*clusterpb.Task) []map[string]string {
	if w.Live == nil || !SkipsPods(w.object) && !kinds.IsOrphaned(w.object) {
		return nil
	}
	list := []map[string]string{w.Live.GetLabels()}
	for _, t := range tasks {
		list = append(list, t.GetSpec().GetLabels())
	}
	return slices.CompactFunc(list, maps.Equal)
}

func (p *planner) taskPolicies(w workload, t *clusterpb.TaskSpec) []*clusterpb.TaskPolicy {
	if w.Template.Spec.HostNetwork {
		return nil
	}
	return network.TaskPolicies(p.objects, w.Labels, w.otherLabels, t.GetNamedPorts())
}
