package validation

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

const maxPolicyRules = 20

func jobPolicies(r *report, path *field.Path, spec *batchv1.JobSpec) {
	completions := ptr.Deref(spec.Completions, 0)
	if limit, at := spec.MaxFailedIndexes, path.Child("maxFailedIndexes"); limit != nil {
		nonNegative(r, at, limit)
		invalidIf(r, *limit > completions, at, *limit, "must be less than or equal to completions")
		r.require(spec.BackoffLimitPerIndex != nil, path.Child("backoffLimitPerIndex"), "when maxFailedIndexes is specified")
	}
	failure, at := cmp.Or(spec.PodFailurePolicy, &batchv1.PodFailurePolicy{}).Rules, path.Child("podFailurePolicy", "rules")
	ruleCount(r, at, len(failure))
	restart := spec.Template.Spec.RestartPolicy
	invalidIf(r, len(failure) > 0 && restart != corev1.RestartPolicyNever, path.Child("template", "spec", "restartPolicy"), restart,
		`only "Never" is supported when podFailurePolicy is specified`)
	for i, rule := range failure {
		failureRule(r, at.Index(i), rule, spec)
	}
	success, at := cmp.Or(spec.SuccessPolicy, &batchv1.SuccessPolicy{}).Rules, path.Child("successPolicy", "rules")
	ruleCount(r, at, len(success))
	invalidIf(r, len(success) > 0 && ptr.Deref(spec.CompletionMode, "") != batchv1.IndexedCompletion, path.Child("successPolicy"), spec.SuccessPolicy,
		"requires indexed completion mode")
	for i, rule := range success {
		successRule(r, at.Index(i), rule, completions)
	}
}

func ruleCount(r *report, path *field.Path, n int) {
	if n > maxPolicyRules {
		r.add(field.TooMany(path, n, maxPolicyRules))
	}
}

func failureRule(r *report, path *field.Path, rule batchv1.PodFailurePolicyRule, spec *batchv1.JobSpec) {
	oneOf(r, path.Child("action"), rule.Action,
		batchv1.PodFailurePolicyActionCount, batchv1.PodFailurePolicyActionFailIndex, batchv1.PodFailurePolicyActionFailJob, batchv1.PodFailurePolicyActionIgnore)
	invalidIf(r, rule.Action == batchv1.PodFailurePolicyActionFailIndex && spec.BackoffLimitPerIndex == nil, path.Child("action"), rule.Action,
		"requires the backoffLimitPerIndex to be set")
	for i, pattern := range rule.OnPodConditions {
		r.require(pattern.Type != "", path.Child("onPodConditions").Index(i).Child("type"), "")
	}
	codes, at := rule.OnExitCodes, path.Child("onExitCodes")
	invalidIf(r, (codes == nil) == (len(rule.OnPodConditions) == 0), path, field.OmitValueType{}, "specify either onExitCodes or onPodConditions")
	if codes == nil {
		return
	}
	oneOf(r, at.Child("operator"), codes.Operator, batchv1.PodFailurePolicyOnExitCodesOpIn, batchv1.PodFailurePolicyOnExitCodesOpNotIn)
	invalidIf(r, len(codes.Values) == 0, at.Child("values"), codes.Values, "at least one value is required")
	invalidIf(r, codes.Operator == batchv1.PodFailurePolicyOnExitCodesOpIn && slices.Contains(codes.Values, 0), at.Child("values"), codes.Values,
		"must not be 0 for the In operator")
	if name, pod := codes.ContainerName, &spec.Template.Spec; name != nil {
		exists := slices.ContainsFunc(slices.Concat(pod.Containers, pod.InitContainers), func(c corev1.Container) bool { return c.Name == *name })
		invalidIf(r, !exists, at.Child("containerName"), *name, "must be one of the container or initContainer names in the pod template")
	}
}

func successRule(r *report, path *field.Path, rule batchv1.SuccessPolicyRule, completions int32) {
	r.require(rule.SucceededIndexes != nil || rule.SucceededCount != nil, path, "at least one of succeededCount or succeededIndexes must be specified")
	available := completions
	if text := rule.SucceededIndexes; text != nil {
		_, available = ParseIndexes(*text, completions)
		invalidIf(r, available == 0, path.Child("succeededIndexes"), *text, `must be ascending indexes below completions, such as "1,3-5"`)
	}
	if count := rule.SucceededCount; count != nil {
		invalidIf(r, *count < 1 || *count > available, path.Child("succeededCount"), *count, "must be between 1 and the number of indexes")
	}
}

// Interval is a range of completion indexes that includes both ends.
type Interval struct{ First, Last int32 }

// ParseIndexes parses ascending indexes below completions, such as "1,3-5", and counts them. Invalid text has no indexes.
func ParseIndexes(text string, completions int32) (list []Interval, count int32) {
	previous := int64(-1)
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseInt(from, 10, 32)
		last, errLast := strconv.ParseInt(to, 10, 32)
		if errFirst != nil || errLast != nil || first <= previous || last < first || last >= int64(completions) {
			return nil, 0
		}
		list = append(list, Interval{int32(first), int32(last)})
		count += int32(last-first) + 1
		previous = last
	}
	return list, count
}
