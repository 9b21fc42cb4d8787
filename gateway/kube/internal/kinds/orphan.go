package kinds

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Orphanable returns the resources whose pods can outlive them.
func Orphanable() []string { return []string{Deployments, StatefulSets, DaemonSets} }

// IsOrphaned reports whether obj, which may be nil, is a deleted workload that stays stored for its orphaned pods. Users
// cannot see such an object. Nor can they forge it, because only the server sets a deletion time.
func IsOrphaned(obj Object) bool {
	return obj != nil && obj.GetDeletionTimestamp() != nil && slices.Equal(obj.GetFinalizers(), []string{metav1.FinalizerOrphanDependents}) &&
		slices.Contains(Orphanable(), Of(obj).Plural)
}
