package names

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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

// Operator converts the operator of a label or node selector.
func Operator(name string) clusterpb.Requirement_Operator {
	switch corev1.NodeSelectorOperator(name) {
	case corev1.NodeSelectorOpNotIn:
		return clusterpb.Requirement_OPERATOR_NOT_IN
	case corev1.NodeSelectorOpExists:
		return clusterpb.Requirement_OPERATOR_EXISTS
	case corev1.NodeSelectorOpDoesNotExist:
		return clusterpb.Requirement_OPERATOR_DOES_NOT_EXIST
	case corev1.NodeSelectorOpGt:
		return clusterpb.Requirement_OPERATOR_GREATER
	case corev1.NodeSelectorOpLt:
		return clusterpb.Requirement_OPERATOR_LESS
	default:
		return clusterpb.Requirement_OPERATOR_IN
	}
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
		list = append(list, &clusterpb.Requirement{Key: prefix + key, Operator: clusterpb.Requirement_OPERATOR_IN, Values: []string{s.MatchLabels[key]}})
	}
	for _, e := range s.MatchExpressions {
		list = append(list, &clusterpb.Requirement{Key: prefix + e.Key, Operator: Operator(string(e.Operator)), Values: e.Values})
	}
	return list
}
