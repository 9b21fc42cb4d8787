package validation_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestPodSpec(t *testing.T) {
	check(t, kinds.Pods, "spec", cases{
		{"restartPolicy: OnFailure, hostname: a, subdomain: b, nodeName: a.b, serviceAccountName: a.b, nodeSelector: {a: b}", ""},
		{"containers: []", "containers Required"},
		{"containers: [{name: a, image: a}, {name: a, image: a}]", "containers[1].name Duplicate"},
		{"ephemeralContainers: [{name: a, image: a}]", "ephemeralContainers Forbidden"},
		{"restartPolicy: never, nodeSelector: {a: b c}", "restartPolicy NotSupported, nodeSelector Invalid"},
		{"hostname: a.b, subdomain: a.b, nodeName: A", "hostname Invalid, subdomain Invalid, nodeName Invalid"},
		{"serviceAccountName: A, priorityClassName: A", "serviceAccountName Invalid, priorityClassName Invalid"},
		{"hostPID: true", ""},
		{"shareProcessNamespace: true", ""},
		{"hostPID: true, shareProcessNamespace: true", "shareProcessNamespace Invalid"},
		{"activeDeadlineSeconds: 1", ""},
		{"activeDeadlineSeconds: 2147483647", ""},
		{"activeDeadlineSeconds: 0", "activeDeadlineSeconds Invalid"},
		{"activeDeadlineSeconds: 2147483648", "activeDeadlineSeconds Invalid"},
		{"hostNetwork: true, " + kubetest.Container("ports: [{containerPort: 80}]"), ""},
		{"hostNetwork: true, " + kubetest.Container("ports: [{containerPort: 80, hostPort: 81}]"), "containers[0].ports[0].hostPort Invalid"},
	})
}

func TestOnlySidecarsAmongInitContainersHaveProbes(t *testing.T) {
	const probed = "name: a, image: a, lifecycle: {}, livenessProbe: &p {grpc: {port: 1}}, readinessProbe: *p, startupProbe: *p"
	check(t, kinds.Pods, "spec.initContainers[0]", cases{
		{"name: a, image: a", ""},
		{"name: app", "name Duplicate, image Required"},
		{probed + ", restartPolicy: Always", ""},
		{probed, "lifecycle Forbidden, livenessProbe Forbidden, readinessProbe Forbidden, startupProbe Forbidden"},
	})
}

func TestPodDNS(t *testing.T) {
	check(t, kinds.Pods, "spec", cases{
		{"dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.1]}, hostAliases: [{ip: '::1', hostnames: [a.b]}]", ""},
		{"dnsPolicy: Cluster", "dnsPolicy NotSupported"},
		{"dnsPolicy: None", "dnsConfig Required"},
		{"dnsPolicy: None, dnsConfig: {}", "dnsConfig.nameservers Required"},
		{"hostAliases: [{ip: a, hostnames: [A]}]", "hostAliases[0].ip Invalid, hostAliases[0].hostnames[0] Invalid"},
	})
	check(t, kinds.Pods, "spec.dnsConfig", cases{
		{"nameservers: [" + strings.Repeat("192.0.2.1, ", 3) + "], searches: [" + strings.Repeat("a, ", 32) + "]", ""},
		{"nameservers: [" + strings.Repeat("192.0.2.1, ", 4) + "], searches: [" + strings.Repeat("a, ", 33) + "]", "nameservers Invalid, searches Invalid"},
		{"searches: [_a.example., .], options: [{name: edns0}]", ""},
		{"nameservers: [a], searches: [a b], options: [{}]", "nameservers[0] Invalid, searches[0] Invalid, options[0] Required"},
	})
}

func TestPodSecurity(t *testing.T) {
	check(t, kinds.Pods, "spec.securityContext", cases{
		{"fsGroup: 0, supplementalGroups: [1], fsGroupChangePolicy: Always, sysctls: [{name: a.b}, {name: a.c}]", ""},
		{"fsGroup: -1, runAsUser: -1, runAsGroup: -1", "fsGroup Invalid, runAsUser Invalid, runAsGroup Invalid"},
		{"supplementalGroups: [1, -1], fsGroupChangePolicy: Never", "supplementalGroups[1] Invalid, fsGroupChangePolicy NotSupported"},
		{"sysctls: [{}, {name: a.b}, {name: a.b}]", "sysctls[0].name Required, sysctls[2].name Duplicate"},
		{"seccompProfile: {type: Localhost}", "seccompProfile.localhostProfile Required"},
	})
}

const (
	required  = ".requiredDuringSchedulingIgnoredDuringExecution"
	preferred = ".preferredDuringSchedulingIgnoredDuringExecution[0]"
	// badSelector has an invalid label value.
	badSelector = "{matchLabels: {a: b c}}"
)

func TestNodeAffinity(t *testing.T) {
	const path = "spec.affinity.nodeAffinity"
	check(t, kinds.Pods, path+required, cases{{"", "nodeSelectorTerms Required"}})
	check(t, kinds.Pods, path+required+".nodeSelectorTerms[0].matchExpressions[0]", cases{
		{"key: a, operator: In, values: [b]", ""},
		{"key: a, operator: NotIn", "values Required"},
		{"key: a, operator: Exists", ""},
		{"key: a, operator: DoesNotExist, values: [b]", "values Forbidden"},
		{"key: a, operator: Gt, values: ['1']", ""},
		{"key: a, operator: Lt, values: ['1', '2']", "values Required"},
		{"key: a b, operator: Is", "key Invalid, operator Invalid"},
	})
	check(t, kinds.Pods, path+required+".nodeSelectorTerms[0].matchFields[0]", cases{
		{"key: metadata.name, operator: NotIn, values: [a]", ""},
		{"key: metadata.name, operator: In, values: [a, b]", "values Required"},
		{"key: metadata.uid, operator: Gt, values: [a]", "key Invalid, operator Invalid"},
	})
	check(t, kinds.Pods, path+preferred, cases{
		{"weight: 1", ""},
		{"weight: 100", ""},
		{"weight: 0", "weight Invalid"},
		{"weight: 101, preference: {matchExpressions: [{key: a}]}", "weight Invalid, preference.matchExpressions[0].operator Invalid"},
	})
}

func TestPodAffinity(t *testing.T) {
	for _, path := range []string{"spec.affinity.podAffinity", "spec.affinity.podAntiAffinity"} {
		check(t, kinds.Pods, path+required+"[0]", cases{
			{"topologyKey: zone, labelSelector: {}", ""},
			{"topologyKey: a b, labelSelector: " + badSelector, "topologyKey Invalid, labelSelector.matchLabels Invalid"},
			{"topologyKey: a, namespaceSelector: " + badSelector, "namespaceSelector.matchLabels Invalid"},
		})
		check(t, kinds.Pods, path+preferred, cases{{"podAffinityTerm: {topologyKey: a b}", "weight Invalid, podAffinityTerm.topologyKey Invalid"}})
	}
}

func TestTopologySpread(t *testing.T) {
	check(t, kinds.Pods, "spec.topologySpreadConstraints[0]", cases{
		{"maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule", ""},
		{"labelSelector: " + badSelector, "maxSkew Invalid, topologyKey Required, whenUnsatisfiable NotSupported, labelSelector.matchLabels Invalid"},
	})
}

func TestTolerations(t *testing.T) {
	check(t, kinds.Pods, "spec.tolerations[0]", cases{
		{"operator: Exists", ""},
		{"key: a, value: b, effect: NoExecute, tolerationSeconds: 5", ""},
		{"operator: Equal", "operator Invalid"},
		{"key: a, operator: Exists, value: b", "operator Invalid"},
		{"key: a, effect: NoSchedule, tolerationSeconds: 5", "effect Invalid"},
		{"key: a b, operator: In, effect: Evict", "key Invalid, operator NotSupported, effect NotSupported"},
	})
}
