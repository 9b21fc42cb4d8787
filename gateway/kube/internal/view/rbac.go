package view

import (
	"cmp"
	"maps"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/kube/kuberbac"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// updatePolicy computes the policy again if the batch changes a role, a binding, a namespace or the state format.
func (b *batch) updatePolicy(nextFormat uint32) {
	changed := nextFormat != b.Format
	for _, part := range b.parts {
		for _, id := range part.GetGoneDocuments() {
			changed = changed || b.policyDocuments[id] != nil
			delete(b.policyDocuments, id)
		}
		for _, d := range part.GetDocuments() {
			if slices.Contains(kuberbac.Resources(), d.GetResource()) || d.GetResource() == kuberbac.Namespaces {
				b.policyDocuments[d.GetId()], changed = d, true
			}
		}
	}
	if !changed {
		return
	}
	b.Policy = kuberbac.New(slices.SortedFunc(maps.Values(b.policyDocuments), func(x, y *clusterpb.Document) int { return cmp.Compare(x.GetId(), y.GetId()) }))
	b.dirty[unit{kind: rolesUnit}] = true
	for id := range b.policyDocuments {
		key := documentKey(id)
		if role, ok := b.stored(key).(*rbacv1.ClusterRole); ok && role.AggregationRule != nil || nextFormat != b.Format {
			b.mark(key)
		}
	}
}

// renderBuiltInRoles returns the built-in ClusterRoles that no document replaces.
func (s *State) renderBuiltInRoles() (list []kinds.Object) {
	for _, d := range kuberbac.BuiltIn() {
		key := Key{Resource: kinds.ClusterRoles, Name: d.GetName()}
		if role, err := decode(d); err == nil && s.stored(key) == nil {
			role.SetUID(derivedUID(key.Resource, key.Name))
			role.SetCreationTimestamp(metav1.Unix(0, 0))
			s.completeRBAC(key, role)
			list = append(list, role)
		}
	}
	return list
}

// completeRBAC sets the rules of an aggregating ClusterRole, and marks an inactive binding. It ignores other objects.
func (s *State) completeRBAC(key Key, obj kinds.Object) {
	switch o := obj.(type) {
	case *rbacv1.RoleBinding:
		o.Subjects = s.markInactive(key, o.Subjects)
	case *rbacv1.ClusterRoleBinding:
		o.Subjects = s.markInactive(key, o.Subjects)
	case *rbacv1.ClusterRole:
		if o.AggregationRule != nil {
			o.Rules = nil
			for _, r := range s.Policy.ClusterRoleRules(o.Name) {
				o.Rules = append(o.Rules, rbacv1.PolicyRule(r))
			}
		}
	}
}

// markInactive adds [kuberbac.InactiveGroup] to a binding without an author, once a write can activate the binding.
func (s *State) markInactive(key Key, subjects []rbacv1.Subject) []rbacv1.Subject {
	marker := rbacv1.Subject{Kind: rbacv1.GroupKind, APIGroup: rbacv1.GroupName, Name: kuberbac.InactiveGroup}
	author := s.policyDocuments[key.Namespace+"/"+key.Resource+"/"+key.Name].GetAuthor()
	if author != nil || !feature.KubernetesRBAC.At(s.Format) || len(subjects) == 0 || slices.Contains(subjects, marker) {
		return subjects
	}
	return append(slices.Clip(subjects), marker)
}
