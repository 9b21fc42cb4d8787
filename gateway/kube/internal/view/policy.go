package view

import (
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// autoscalerStatus returns the status of an autoscaler whose target is w, which may be nil.
func autoscalerStatus(h *autoscalingv2.HorizontalPodAutoscaler, w *workload) autoscalingv2.HorizontalPodAutoscalerStatus {
	s := autoscalingv2.HorizontalPodAutoscalerStatus{ObservedGeneration: new(h.Generation)}
	able := autoscalingv2.HorizontalPodAutoscalerCondition{
		Type: autoscalingv2.AbleToScale, Status: corev1.ConditionFalse, LastTransitionTime: h.CreationTimestamp,
		Reason: "FailedGetScale", Message: "the target " + h.Spec.ScaleTargetRef.Kind + "/" + h.Spec.ScaleTargetRef.Name + " does not exist",
	}
	if w != nil && w.service != nil {
		able.Status, able.Reason, able.Message = corev1.ConditionTrue, "ReadyForNewScale", "the replica count has not been changed"
		s.CurrentReplicas, s.DesiredReplicas = w.count("", 0).replicas, int32(w.service.GetSpec().GetReplicated().GetReplicas())
		if decisions := w.service.GetAutoscale().GetDecisions(); len(decisions) > 0 {
			last := decisions[len(decisions)-1]
			s.LastScaleTime, able.Reason, able.Message = new(timeOf(last.GetAt())), "SucceededRescale", last.GetReason()
		}
	}
	s.Conditions = []autoscalingv2.HorizontalPodAutoscalerCondition{able}
	return s
}

// budgetStatus returns the status of a disruption budget. candidates are the workloads of its namespace.
func budgetStatus(b *policyv1.PodDisruptionBudget, candidates []*workload) policyv1.PodDisruptionBudgetStatus {
	s := policyv1.PodDisruptionBudgetStatus{ObservedGeneration: b.Generation}
	selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
	if err != nil {
		selector = labels.Nothing()
	}
	for _, w := range candidates {
		var selected int32
		for p := range w.pods() {
			if w.deleted || p.finished() || !selector.Matches(labels.Set(p.Labels)) {
				continue
			}
			selected++
			if p.serving() {
				s.CurrentHealthy++
			}
		}
		if replicated := w.service.GetSpec().GetReplicated(); selected > 0 && replicated != nil {
			selected = int32(replicated.GetReplicas())
		}
		s.ExpectedPods += selected
	}
	s.DesiredHealthy = scaled(b.Spec.MinAvailable, int(s.ExpectedPods), true)
	if b.Spec.MaxUnavailable != nil {
		s.DesiredHealthy = max(s.ExpectedPods-scaled(b.Spec.MaxUnavailable, int(s.ExpectedPods), true), 0)
	}
	s.DisruptionsAllowed = max(s.CurrentHealthy-s.DesiredHealthy, 0)
	allowed := metav1.Condition{
		Type: policyv1.DisruptionAllowedCondition, Status: metav1.ConditionTrue, Reason: policyv1.SufficientPodsReason,
		ObservedGeneration: b.Generation, LastTransitionTime: b.CreationTimestamp,
	}
	if s.DisruptionsAllowed == 0 {
		allowed.Status, allowed.Reason = metav1.ConditionFalse, policyv1.InsufficientPodsReason
	}
	s.Conditions = []metav1.Condition{allowed}
	return s
}
