package network_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
)

func service(t *testing.T, fields string) *corev1.Service {
	t.Helper()
	return kubetest.New[*corev1.Service](t, kubetest.Nest("spec", fields))
}

func TestPublishedPorts(t *testing.T) {
	const balanced, unallocated = "type: LoadBalancer, ", "type: LoadBalancer, allocateLoadBalancerNodePorts: false, "
	for _, tt := range []struct{ fields, want string }{
		{"", "target: 80, published: null"},
		{"ports: [{port: 80, targetPort: http}]", "target: null, target_name: http"},
		{"type: NodePort", "published: [{port: null}]"},
		{balanced, "published: [{port: null, optional: null}, {port: 80, optional: true}]"},
		{balanced + "ports: [{port: 30000, nodePort: 30000}]", "published: [{port: 30000, optional: null}]"},
		{unallocated + "ports: [{port: 80, nodePort: 30000}]", "published: [{port: 30000}, {port: 80}]"},
		{unallocated + "loadBalancerSourceRanges: ['::1', 10.1.0.0/8, 10.0.0.0/8]", "published: [{port: 80, allow: [10.0.0.0/8, '::1/128']}]"},
	} {
		kubetest.Match(t, tt.fields, network.Balancer(service(t, tt.fields), nil).GetPorts()[0], tt.want)
	}
}

func TestServiceWithoutASelectorHasNoEndpoints(t *testing.T) {
	kubetest.Match(t, "balancer", network.Balancer(service(t, "selector: null"), nil), "selector: null")
}

func TestCheckService(t *testing.T) {
	for _, tt := range []struct {
		old          *corev1.Service
		fields, want string
	}{
		{nil, "clusterIP: None", ""},
		{nil, "clusterIP: 10.0.0.1", "clusterIP Forbidden"},
		{service(t, ""), "clusterIP: 10.0.0.1", ""},
		{service(t, "type: ExternalName"), "clusterIP: 10.0.0.1", "clusterIP Forbidden"},
		{nil, "selector: null", ""},
		{nil, "selector: null, type: ExternalName", ""},
		{nil, "loadBalancerSourceRanges: [all]", "loadBalancerSourceRanges Forbidden"},
	} {
		var r verdict.Report
		network.CheckService(service(t, tt.fields), tt.old, &r)
		kubetest.Findings(t, tt.fields, "spec", r.Errors, r.Warnings, tt.want)
	}
}

func TestStoredRestrictionBlocksOnlyNewExposure(t *testing.T) {
	const stored = "spec: {type: LoadBalancer}, metadata: {annotations: {konghq.com/plugins: key-auth}}"
	for patch, want := range map[string]string{
		"sessionAffinity: ClientIP":           "Warning",
		"type: NodePort":                      "Forbidden",
		"ports: [{port: 81, targetPort: 80}]": "Forbidden",
		"ports: [{port: 80, targetPort: 81}]": "Forbidden",
		"ports: [{port: 80, protocol: UDP}]":  "Forbidden",
	} {
		var r verdict.Report
		network.CheckRestrictions(kubetest.Object(t, kinds.Services, stored, kubetest.Nest("spec", patch)), kubetest.Object(t, kinds.Services, stored), true, &r)
		kubetest.Findings(t, patch, "metadata.annotations[konghq.com/plugins]", r.Errors, r.Warnings, want)
		kubetest.Equal(t, "names the risk", strings.Contains(fmt.Sprint(r), "could expose the backend"), true)
	}
}
