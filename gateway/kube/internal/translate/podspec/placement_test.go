package podspec_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
)

const (
	required  = ".requiredDuringSchedulingIgnoredDuringExecution"
	preferred = ".preferredDuringSchedulingIgnoredDuringExecution[0]"
)

// TestNodeSelection evaluates the placement as the scheduler does.
func TestNodeSelection(t *testing.T) {
	nodes := []*clusterpb.Node{
		kubetest.Merge(t, &clusterpb.Node{}, `role: NODE_ROLE_MANAGER description {hostname: "a" platform {architecture: "arm64"}}`),
		kubetest.Merge(t, &clusterpb.Node{}, `role: NODE_ROLE_WORKER description {hostname: "b"} spec {labels {key: "disks" value: "2"}}`),
	}
	terms := func(list string) string {
		return kubetest.Nest("affinity.nodeAffinity"+required, "nodeSelectorTerms: ["+list+"]")
	}
	match := func(fields string) string { return terms("{matchExpressions: [{" + fields + "}]}") }
	const role, onA = "key: node-role.kubernetes.io/control-plane, operator: ", "{matchFields: [{key: metadata.name, operator: In, values: [a]}]}"
	for _, c := range (cases{
		{"", "ab"},
		{"nodeName: b", "b"},
		{"nodeSelector: {kubernetes.io/arch: arm64}", "a"},
		{terms("{}"), ""},
		{terms("{}, " + onA), "a"},
		{terms(onA) + ", nodeSelector: {disks: '2'}", ""},
		{match("key: disks, operator: Gt, values: ['1']"), "b"},
		{match("key: disks, operator: Lt, values: ['2']"), ""},
		{match("key: disks, operator: NotIn, values: ['2']"), "a"},
		{match("key: disks, operator: DoesNotExist"), "a"},
		{match(role + "Exists"), "a"},
		{match(role + "DoesNotExist"), "b"},
		{match(role + "In, values: ['']"), "a"},
		{match(role + "In, values: [other]"), ""},
		{match(role + "NotIn, values: ['true']"), "b"},
		{match(role + "NotIn, values: [other]"), "ab"},
	}) {
		var got strings.Builder
		for _, n := range nodes {
			if constraint.Selected(task(t, c.fields).GetPlacement(), n) {
				got.WriteString(n.GetDescription().GetHostname())
			}
		}
		kubetest.Equal(t, c.fields, got.String(), c.want)
	}
}

func TestAffinities(t *testing.T) {
	const term, zone = "topologyKey: zone, labelSelector: {}, ", `task_affinities {topology: "node.labels.zone" `
	for _, tt := range []struct{ path, fields, want string }{
		{"podAffinity" + required + "[0]", term, zone + `tasks {stack: "shop" labels {}}}`},
		{"podAntiAffinity" + preferred, "weight: 5, podAffinityTerm: {" + term + "namespaceSelector: {}}", zone + "anti: true weight: 5 tasks {labels {}}}"},
		{"podAntiAffinity" + required + "[0]", "topologyKey: zone", ""},
		{"podAffinity" + preferred, "weight: 5", ""},
		{"podAffinity" + required + "[0]", term + "namespaces: [a], mismatchLabelKeys: [app, none]", zone + `tasks {labels {
			requirements {key: "app" operator: OPERATOR_NOT_IN values: "web"}
			requirements {key: "namespace:kubernetes.io/metadata.name" operator: OPERATOR_IN values: "a"}}}}`},
		{
			"nodeAffinity" + preferred, "weight: 5, preference: {matchExpressions: [{key: a, operator: Exists}]}",
			`preferred_nodes {weight: 5 selector {requirements {key: "node.labels.a" operator: OPERATOR_EXISTS}}}`,
		},
	} {
		kubetest.EqualProto(t, tt.fields, task(t, kubetest.Nest("affinity."+tt.path, tt.fields)).GetPlacement(), tt.want)
	}
}

func TestTopologySpread(t *testing.T) {
	w := workload(t, "topologySpreadConstraints: [{topologyKey: zone}, {topologyKey: kubernetes.io/hostname}, {topologyKey: zone}]")
	for resource, want := range map[string]string{kinds.StatefulSets: `spread: "node.labels.zone"`, kinds.DaemonSets: ""} {
		w.Resource = resource
		kubetest.EqualProto(t, resource, accept(t, w).Task.GetPlacement(), want)
	}
}
