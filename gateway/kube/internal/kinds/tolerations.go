package kinds

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/internal/kube/kubepod"
)

// PodTolerations returns a template's tolerations with those that Kubernetes adds to the pods of a resource.
func PodTolerations(resource string, template []corev1.Toleration) []corev1.Toleration {
	list := slices.Clone(template)
	for _, key := range []string{corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable} {
		added := corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute}
		covers := func(t corev1.Toleration) bool {
			return (t.Key == "" || t.Key == key) && (t.Effect == "" || t.Effect == added.Effect)
		}
		if resource == DaemonSets {
			list = withToleration(list, added)
		} else if !slices.ContainsFunc(list, covers) {
			added.TolerationSeconds = new(int64(kubepod.DefaultStay.Seconds()))
			list = append(list, added)
		}
	}
	if resource == DaemonSets {
		return withToleration(list, corev1.Toleration{Key: corev1.TaintNodeUnschedulable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule})
	}
	return list
}

func withToleration(list []corev1.Toleration, added corev1.Toleration) []corev1.Toleration {
	return append(slices.DeleteFunc(list, func(t corev1.Toleration) bool { return t.MatchToleration(&added) }), added)
}
