package network_test

import (
	"testing"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/network"
	"github.com/muster/muster/gateway/kube/internal/translate/objects"
	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestCheckPolicy(t *testing.T) {
	const restricted = "policyTypes Forbidden"
	for _, tt := range []struct{ fields, want string }{
		{"egress: [{ports: [{port: 53}]}, {}]", ""},
		{"egress: [{to: [{podSelector: {}}, {ipBlock: {cidr: 0.0.0.0/0}}]}]", ""},
		{"egress: [{ports: [{port: 53}]}], policyTypes: [Ingress]", ""},
		{"egress: [{ports: [{port: 53}]}]", restricted},
		{"egress: [{to: [{ipBlock: {cidr: 10.0.0.0/8}}]}]", restricted},
		{"egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8]}}]}]", restricted},
		{"podSelector: {matchLabels: {app: web}}", ""},
		{"podSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: web-0}}", "podSelector Forbidden"},
	} {
		var r verdict.Report
		network.CheckPolicy(kubetest.New[*networkingv1.NetworkPolicy](t, kubetest.Nest("spec", tt.fields)), &r)
		kubetest.Findings(t, tt.fields, "spec", r.Errors, r.Warnings, tt.want)
	}
}

func TestPolicy(t *testing.T) {
	const local, fromLocal = "ingress: [{from: [{podSelector: {}}], ports: ", `isolated: true allow_from {tasks {stack: "shop" labels {}} `
	named := []*clusterpb.NamedPort{{Name: "dns", Protocol: clusterpb.Port_PROTOCOL_UDP, Port: 53}}
	for _, tt := range []struct{ fields, want string }{
		{"", "isolated: true"},
		{"podSelector: {matchLabels: {app: db}}", ""},
		{"policyTypes: [Egress]", ""},
		{"ingress: [{}, {}]", `isolated: true allow_from {from: "0.0.0.0/0"} allow_from {from: "::/0"}`},
		{"ingress: [{from: [{namespaceSelector: {}}]}]", "isolated: true allow_from {tasks {labels {}}}"},
		{local + "[{port: dns}]}]", "isolated: true"},
		{local + "[{port: dns, protocol: UDP}]}]", fromLocal + "protocol: PROTOCOL_UDP port: 53}"},
		{local + "[{port: 80, endPort: 80, protocol: UDP}]}]", fromLocal + "protocol: PROTOCOL_UDP port: 80}"},
		{local + "[{port: 80, endPort: 90}]}]", fromLocal + "protocol: PROTOCOL_TCP port: 80 end_port: 90}"},
		{"ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8, except: [invalid]}}]}]", "isolated: true"},
		{
			"ingress: [{from: [{ipBlock: {cidr: 10.0.0.1/29, except: [10.0.0.1/32, 10.0.0.4/30]}}]}]",
			`isolated: true allow_from {from: "10.0.0.0/32"} allow_from {from: "10.0.0.2/31"}`,
		},
	} {
		set := objects.New("shop", []kinds.Object{kubetest.Object(t, kinds.NetworkPolicies, kubetest.Nest("spec", tt.fields))})
		var s clusterpb.ServiceSpec
		s.Isolated, s.AllowFrom = network.Policy(set, map[string]string{"app": "web"}, named)
		kubetest.EqualProto(t, tt.fields, &s, tt.want)
	}
}
