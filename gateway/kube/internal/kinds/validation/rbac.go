package validation

import (
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func rules(r *report, list []rbacv1.PolicyRule, namespaced bool) {
	for i, rule := range list {
		path := field.NewPath("rules").Index(i)
		r.require(len(rule.Verbs) > 0, path.Child("verbs"), "verbs must contain at least one value")
		if urls := rule.NonResourceURLs; len(urls) > 0 {
			invalidIf(r, namespaced, path.Child("nonResourceURLs"), urls, "namespaced rules cannot apply to non-resource URLs")
			invalidIf(r, len(rule.APIGroups)+len(rule.Resources)+len(rule.ResourceNames) > 0, path.Child("nonResourceURLs"), urls,
				"rules cannot apply to both regular resources and non-resource URLs")
			continue
		}
		r.require(len(rule.APIGroups) > 0, path.Child("apiGroups"), "resource rules must supply at least one api group")
		r.require(len(rule.Resources) > 0, path.Child("resources"), "resource rules must supply at least one resource")
	}
}

func binding(r *report, role rbacv1.RoleRef, subjects []rbacv1.Subject, namespaced bool) {
	ref := field.NewPath("roleRef")
	oneOf(r, ref.Child("apiGroup"), role.APIGroup, rbacv1.GroupName)
	if namespaced {
		oneOf(r, ref.Child("kind"), role.Kind, "Role", "ClusterRole")
	} else {
		oneOf(r, ref.Child("kind"), role.Kind, "ClusterRole")
	}
	required(r, ref.Child("name"), role.Name, content.IsPathSegmentName)
	for i, subject := range subjects {
		path := field.NewPath("subjects").Index(i)
		r.require(subject.Name != "", path.Child("name"), "")
		oneOf(r, path.Child("kind"), subject.Kind, rbacv1.ServiceAccountKind, rbacv1.UserKind, rbacv1.GroupKind)
		switch subject.Kind {
		case rbacv1.ServiceAccountKind:
			optional(r, path.Child("name"), subject.Name, dnsSubdomain)
			oneOf(r, path.Child("apiGroup"), subject.APIGroup, "")
			r.require(namespaced || subject.Namespace != "", path.Child("namespace"), "")
		case rbacv1.UserKind, rbacv1.GroupKind:
			oneOf(r, path.Child("apiGroup"), subject.APIGroup, rbacv1.GroupName)
		}
	}
}
