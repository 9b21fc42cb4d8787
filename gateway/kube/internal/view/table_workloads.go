package view

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

func podRow(p *corev1.Pod, age elapsed) metav1.TableRow {
	total, ready := len(p.Spec.Containers), 0
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if s.Ready && s.State.Running != nil {
			ready++
		}
	}
	for i := range p.Spec.InitContainers {
		if isSidecar(&p.Spec.InitContainers[i]) {
			total++
		}
	}
	row := metav1.TableRow{Cells: cells{
		p.Name, ratio(int32(ready), int32(total)), podReason(p), "0", age, cmp.Or(p.Status.PodIP, none), cmp.Or(p.Spec.NodeName, none), none, none,
	}}
	if restarts := restartsCell(p); restarts.restarts > 0 {
		row.Cells[3] = restarts
	}
	if p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed {
		row.Conditions = []metav1.TableRowCondition{{Type: metav1.RowCompleted, Status: metav1.ConditionTrue, Reason: string(p.Status.Phase)}}
	}
	return row
}

// restartsCell returns the sum of the containers' restarts and the time of the latest. Init containers count only while
// the pod is pending.
func restartsCell(p *corev1.Pod) elapsed {
	var sum int32
	var latest metav1.Time
	for i, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if i < len(p.Status.InitContainerStatuses) && !isSidecar(&p.Spec.InitContainers[i]) && p.Status.Phase != corev1.PodPending {
			continue
		}
		sum += s.RestartCount
		if exit := s.LastTerminationState.Terminated; exit != nil && latest.Before(&exit.FinishedAt) {
			latest = exit.FinishedAt
		}
	}
	cell := since(latest)
	cell.restarts = sum
	return cell
}

// podReason returns the Status cell of a pod.
func podReason(p *corev1.Pod) string {
	if p.DeletionTimestamp != nil && p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed {
		return "Terminating"
	}
	if p.Status.Reason != "" {
		return p.Status.Reason
	}
	if p.Status.Phase == corev1.PodPending || len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].ContainerID == "" &&
		p.Status.ContainerStatuses[0].LastTerminationState.Terminated == nil {
		if reason := initReason(p); reason != "" {
			return reason
		}
	}
	for _, s := range p.Status.ContainerStatuses {
		if s.State.Waiting != nil {
			return s.State.Waiting.Reason
		}
		if s.State.Terminated != nil {
			return exitReason(p, s.State.Terminated)
		}
	}
	return string(p.Status.Phase)
}

// exitReason returns the Status cell of a pod with an exited container. The pod is not completed while another one serves.
func exitReason(p *corev1.Pod, exit *corev1.ContainerStateTerminated) string {
	serves := slices.ContainsFunc(p.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.Ready })
	switch {
	case exit.Reason != reasonCompleted || !serves:
		return exit.Reason
	case IsReady(p):
		return string(corev1.PodRunning)
	}
	return "NotReady"
}

// initReason returns the Status cell of a pod whose init containers have not all succeeded, or else "".
func initReason(p *corev1.Pod) string {
	for i, s := range p.Status.InitContainerStatuses {
		switch exit, waiting := s.State.Terminated, s.State.Waiting; {
		case exit != nil && exit.ExitCode == 0, isSidecar(&p.Spec.InitContainers[i]) && ptr.Deref(s.Started, false):
		case exit != nil:
			return "Init:" + exit.Reason
		case waiting != nil && waiting.Reason != reasonInitializing:
			return "Init:" + waiting.Reason
		case waiting != nil && s.LastTerminationState.Terminated != nil && s.LastTerminationState.Terminated.ExitCode == 0:
			// Skip this init container. It succeeded in the last run, so a later container caused the restart.
		default:
			return "Init:" + ratio(int32(i), int32(len(p.Spec.InitContainers)))
		}
	}
	return ""
}

func ratio(have, want int32) string { return strconv.Itoa(int(have)) + "/" + strconv.Itoa(int(want)) }

func workloadCells(obj kinds.Object, age elapsed) cells {
	switch o := obj.(type) {
	case *appsv1.Deployment:
		s := o.Status
		first := cells{ratio(s.ReadyReplicas, ptr.Deref(o.Spec.Replicas, 1)), int64(s.UpdatedReplicas), int64(s.AvailableReplicas), age}
		return append(first, templateCells(&o.Spec.Template, o.Spec.Selector)...)
	case *appsv1.StatefulSet:
		return append(cells{ratio(o.Status.ReadyReplicas, ptr.Deref(o.Spec.Replicas, 1)), age}, templateCells(&o.Spec.Template, nil)[:2]...)
	case *appsv1.DaemonSet:
		s := o.Status
		return append(cells{
			int64(s.DesiredNumberScheduled), int64(s.CurrentNumberScheduled), int64(s.NumberReady), int64(s.UpdatedNumberScheduled),
			int64(s.NumberAvailable), labels.FormatLabels(o.Spec.Template.Spec.NodeSelector), age,
		}, templateCells(&o.Spec.Template, o.Spec.Selector)...)
	case *appsv1.ReplicaSet:
		first := cells{int64(ptr.Deref(o.Spec.Replicas, 0)), int64(o.Status.Replicas), int64(o.Status.ReadyReplicas), age}
		return append(first, templateCells(&o.Spec.Template, o.Spec.Selector)...)
	case *appsv1.ControllerRevision:
		controller := none
		if ref := metav1.GetControllerOfNoCopy(o); ref != nil {
			controller = strings.ToLower(ref.Kind) + ".apps/" + ref.Name
		}
		return cells{controller, o.Revision, age}
	case *batchv1.Job:
		return append(jobCells(o, age), templateCells(&o.Spec.Template, o.Spec.Selector)...)
	case *batchv1.CronJob:
		first := cells{o.Spec.Schedule, ptr.Deref(o.Spec.TimeZone, none), title(ptr.Deref(o.Spec.Suspend, false)), int64(len(o.Status.Active)), none, age}
		if o.Status.LastScheduleTime != nil {
			first[4] = since(*o.Status.LastScheduleTime)
		}
		return append(first, templateCells(&o.Spec.JobTemplate.Spec.Template, o.Spec.JobTemplate.Spec.Selector)...)
	case *autoscalingv2.HorizontalPodAutoscaler:
		return cells{
			o.Spec.ScaleTargetRef.Kind + "/" + o.Spec.ScaleTargetRef.Name, autoscalerTargets(o.Spec.Metrics),
			strconv.Itoa(int(ptr.Deref(o.Spec.MinReplicas, 1))), int64(o.Spec.MaxReplicas), int64(o.Status.CurrentReplicas), age,
		}
	case *policyv1.PodDisruptionBudget:
		absent := intstr.FromString("N/A")
		return cells{cmp.Or(o.Spec.MinAvailable, &absent).String(), cmp.Or(o.Spec.MaxUnavailable, &absent).String(), int64(o.Status.DisruptionsAllowed), age}
	}
	return nil
}

func title(b bool) string { return string(conditionStatus(b)) }

// templateCells returns the cells Containers, Images and Selector.
func templateCells(t *corev1.PodTemplateSpec, selector *metav1.LabelSelector) cells {
	var containers, images []string
	for i := range t.Spec.Containers {
		containers, images = append(containers, t.Spec.Containers[i].Name), append(images, t.Spec.Containers[i].Image)
	}
	return cells{strings.Join(containers, ","), strings.Join(images, ","), metav1.FormatLabelSelector(selector)}
}

func jobCells(j *batchv1.Job, age elapsed) cells {
	status := "Running"
	if n := len(j.Status.Conditions); n > 0 {
		status = string(j.Status.Conditions[n-1].Type)
	}
	completions := ratio(j.Status.Succeeded, ptr.Deref(j.Spec.Completions, 1))
	if parallelism := ptr.Deref(j.Spec.Parallelism, 0); j.Spec.Completions == nil && parallelism > 1 {
		completions += fmt.Sprintf(" of %d", parallelism)
	}
	row := cells{status, completions, "", age}
	if start, end := j.Status.StartTime, j.Status.CompletionTime; start != nil && end != nil {
		row[2] = duration.HumanDuration(end.Sub(start.Time))
	} else if start != nil {
		row[2] = since(*start)
	}
	return row
}

// autoscalerTargets returns the Targets cell. Measurements are not part of the replicated state, so they are unknown.
func autoscalerTargets(metrics []autoscalingv2.MetricSpec) string {
	var targets []string
	for _, m := range metrics {
		switch r := m.Resource; {
		case r != nil && r.Target.AverageUtilization != nil:
			targets = append(targets, fmt.Sprintf("%s: <unknown>/%d%%", r.Name, *r.Target.AverageUtilization))
		case r != nil && r.Target.AverageValue != nil:
			targets = append(targets, fmt.Sprintf("%s: <unknown>/%s", r.Name, r.Target.AverageValue))
		default:
			targets = append(targets, "<unknown>")
		}
	}
	return cmp.Or(strings.Join(targets, ", "), none)
}
