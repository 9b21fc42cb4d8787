package names

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/internal/kube/selector"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// namespacePrefix is the prefix of the task labels that are copied from the namespace's labels. A Kubernetes label
// cannot contain a colon, so a pod cannot forge such a label.
const namespacePrefix = "namespace:"

// NamespaceLabels converts a namespace's labels to task labels. Namespace selectors match on these task labels.
func NamespaceLabels(namespace string, labels map[string]string) map[string]string {
	out := make(map[string]string)
	for key, value := range labels {
		out[namespacePrefix+key] = value
	}
	out[namespacePrefix+corev1.LabelMetadataName] = namespace
	return out
}

// Selector returns the selector of the tasks that match both selectors. A nil selector matches everything.
func Selector(pods, namespaces *metav1.LabelSelector) *clusterpb.Selector {
	return &clusterpb.Selector{Requirements: slices.Concat(requirements("", pods), requirements(namespacePrefix, namespaces))}
}

func requirements(prefix string, s *metav1.LabelSelector) (list []*clusterpb.Requirement) {
	if s == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.MatchLabels)) {
		list = append(list, selector.Requirement(prefix+key, "In", s.MatchLabels[key]))
	}
	for _, e := range s.MatchExpressions {
		list = append(list, selector.Requirement(prefix+e.Key, string(e.Operator), e.Values...))
	}
	return list
}
