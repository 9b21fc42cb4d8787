package translate

import (
	"cmp"
	"math"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kinds/validation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func jobRules(job *batchv1.JobSpec) *clusterpb.JobRules {
	limit := int32(defaultBackoffLimit)
	if job.BackoffLimitPerIndex != nil {
		limit = math.MaxInt32
	}
	rules := &clusterpb.JobRules{MaxFailures: uint32(valueOr(job.BackoffLimit, limit))}
	if job.MaxFailedIndexes != nil {
		rules.MaxFailedSlots = new(uint32(*job.MaxFailedIndexes))
	}
	for _, rule := range cmp.Or(job.PodFailurePolicy, &batchv1.PodFailurePolicy{}).Rules {
		rules.OnFailure = append(rules.OnFailure, failureRule(rule, &job.Template.Spec))
	}
	for _, rule := range cmp.Or(job.SuccessPolicy, &batchv1.SuccessPolicy{}).Rules {
		rules.Success = append(rules.Success, successRule(rule))
	}
	return rules
}

func failureRule(rule batchv1.PodFailurePolicyRule, pod *corev1.PodSpec) *clusterpb.FailureRule {
	actions := map[batchv1.PodFailurePolicyAction]clusterpb.FailureRule_Action{
		batchv1.PodFailurePolicyActionIgnore:    clusterpb.FailureRule_ACTION_IGNORE,
		batchv1.PodFailurePolicyActionFailIndex: clusterpb.FailureRule_ACTION_FAIL_SLOT,
		batchv1.PodFailurePolicyActionFailJob:   clusterpb.FailureRule_ACTION_FAIL_RUN,
	}
	codes := rule.OnExitCodes
	if codes == nil {
		return &clusterpb.FailureRule{Action: actions[rule.Action], Disruption: true}
	}
	out := &clusterpb.FailureRule{Action: actions[rule.Action], ExitCodes: codes.Values, OtherCodes: codes.Operator == batchv1.PodFailurePolicyOnExitCodesOpNotIn}
	if codes.ContainerName != nil {
		inTaskOrder := slices.Concat(pod.Containers[:1], pod.InitContainers, pod.Containers[1:])
		out.Container = new(uint32(slices.IndexFunc(inTaskOrder, func(c corev1.Container) bool { return c.Name == *codes.ContainerName })))
	}
	return out
}

func successRule(rule batchv1.SuccessPolicyRule) *clusterpb.SuccessRule {
	intervals, count := validation.ParseIndexes(valueOr(rule.SucceededIndexes, ""), math.MaxInt32)
	out := &clusterpb.SuccessRule{Count: uint32(valueOr(rule.SucceededCount, count))}
	for _, i := range intervals {
		out.Slots = append(out.Slots, &clusterpb.SuccessRule_Range{First: uint32(i.First) + 1, Last: uint32(i.Last) + 1})
	}
	return out
}

// EndingField names a field of obj that ends pods or Jobs and needs state format 4, or returns "".
func EndingField(obj kinds.Object) string {
	var job batchv1.JobSpec
	switch obj := obj.(type) {
	case *batchv1.Job:
		job = obj.Spec
	case *batchv1.CronJob:
		job = obj.Spec.JobTemplate.Spec
	}
	switch w, ok := asWorkload(obj); {
	case job.PodFailurePolicy != nil && len(job.PodFailurePolicy.Rules) > 0:
		return "podFailurePolicy"
	case job.SuccessPolicy != nil && len(job.SuccessPolicy.Rules) > 0:
		return "successPolicy"
	case job.MaxFailedIndexes != nil:
		return "maxFailedIndexes"
	case ok && w.Template.Spec.ActiveDeadlineSeconds != nil:
		return "a pod's activeDeadlineSeconds"
	}
	return ""
}
