package validation_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kinds/validation"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

// cases pairs fields with the errors that they cause, in the notation of [kubetest.Findings].
type cases []struct{ fields, want string }

// check creates an object for each case. The fields and the errors are relative to path.
func check(t *testing.T, resource, path string, list cases) {
	t.Helper()
	checkWith(t, resource, path, func(fields string) string { return kubetest.Nest(path, fields) }, list)
}

// checkWith is check for fields that need other fields around them, which patch adds.
func checkWith(t *testing.T, resource, path string, patch func(fields string) string, list cases) {
	t.Helper()
	for _, c := range list {
		obj := kubetest.Object(t, resource, patch(c.fields))
		kinds.Prepare(obj, nil)
		kubetest.Findings(t, resource+" "+c.fields, path, kinds.Validate(obj, nil), nil, c.want)
	}
}

func TestNames(t *testing.T) {
	for _, tt := range []struct{ resource, valid, invalid string }{
		{kinds.ConfigMaps, "1.example", "Web"},
		{kinds.Pods, strings.Repeat("a", 253), strings.Repeat("a", 254)},
		{kinds.Namespaces, "1a", "a.b"},
		{kinds.StatefulSets, "1a", "a.b"},
		{kinds.Services, "a1", "1a"},
		{kinds.CronJobs, strings.Repeat("a", 52), strings.Repeat("a", 53)},
		{kinds.Roles, "system:Reader", "a/b"},
		{kinds.ClusterRoleBindings, "system:Reader", "a%b"},
	} {
		check(t, tt.resource, "metadata", cases{{"name: " + tt.valid, ""}, {"name: " + tt.invalid, "name Invalid"}})
	}
}

func TestErrorsAreLimited(t *testing.T) {
	obj := kubetest.Object(t, kinds.Roles, "rules: ["+strings.Repeat("{}, ", 50)+"]")
	kubetest.Equal(t, "errors", len(validation.Create(obj, true)), 100)
}

func TestRoles(t *testing.T) {
	check(t, kinds.Roles, "rules[0]", cases{
		{"verbs: [get], apiGroups: [''], resources: [pods]", ""},
		{"", "verbs Required, apiGroups Required, resources Required"},
		{"verbs: [get], nonResourceURLs: [/healthz]", "nonResourceURLs Invalid"},
	})
	check(t, kinds.ClusterRoles, "rules[0]", cases{
		{"verbs: [get], nonResourceURLs: [/healthz]", ""},
		{"verbs: [get], nonResourceURLs: [/healthz], resources: [pods]", "nonResourceURLs Invalid"},
	})
}

func TestRoleBindings(t *testing.T) {
	check(t, kinds.RoleBindings, "roleRef", cases{
		{"kind: Role", ""},
		{"kind: User, apiGroup: apps, name: null", "kind NotSupported, apiGroup NotSupported, name Required"},
	})
	check(t, kinds.RoleBindings, "subjects[0]", cases{
		{"kind: ServiceAccount, name: a", ""},
		{"kind: User, name: Alice@example.com", ""},
		{"kind: Robot", "kind NotSupported, name Required"},
		{"kind: ServiceAccount, name: A, apiGroup: apps", "name Invalid, apiGroup NotSupported"},
		{"kind: Group, name: a, apiGroup: apps", "apiGroup NotSupported"},
	})
	check(t, kinds.ClusterRoleBindings, "", cases{
		{"roleRef: {kind: Role}", "roleRef.kind NotSupported"},
		{"subjects: [{kind: ServiceAccount, name: a, namespace: b}]", ""},
		{"subjects: [{kind: ServiceAccount, name: a}]", "subjects[0].namespace Required"},
	})
}
