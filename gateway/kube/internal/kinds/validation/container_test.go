package validation_test

import (
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

// checkContainer is check for a path in a container. The pod has the volume "data".
func checkContainer(t *testing.T, path string, list cases) {
	t.Helper()
	checkWith(t, kinds.Pods, "spec.containers[0]."+path, func(fields string) string {
		return "spec: {volumes: [{name: data}], " + kubetest.Container(kubetest.Nest(path, fields)) + "}"
	}, list)
}

func TestContainer(t *testing.T) {
	check(t, kinds.Pods, "spec.containers[0]", cases{
		{"", "name Required, image Required"},
		{"name: a.b, image: ' nginx'", "name Invalid, image Invalid"},
	})
	checkContainer(t, "", cases{
		{"imagePullPolicy: Never, terminationMessagePolicy: FallbackToLogsOnError", ""},
		{"imagePullPolicy: always, terminationMessagePolicy: Logs", "imagePullPolicy NotSupported, terminationMessagePolicy NotSupported"},
		{"restartPolicy: Sometimes", "restartPolicy NotSupported"},
	})
}

func TestContainerPorts(t *testing.T) {
	checkContainer(t, "ports[0]", cases{
		{"name: http, containerPort: 1, hostPort: 65535, protocol: SCTP", ""},
		{"", "containerPort Required"},
		{"containerPort: 65536, hostPort: -1", "containerPort Invalid, hostPort Invalid"},
		{"containerPort: 80, name: sixteen-letters1, protocol: tcp", "name Invalid, protocol NotSupported"},
	})
	checkContainer(t, "", cases{
		{"ports: [{containerPort: 1}, {containerPort: 2}]", ""},
		{"ports: [{containerPort: 1, name: a}, {containerPort: 2, name: a}]", "ports[1].name Duplicate"},
		{"ports: [{containerPort: 1, hostPort: 53}, {containerPort: 2, hostPort: 53}]", "ports[1].hostPort Duplicate"},
		{"ports: [{containerPort: 1, hostPort: 53}, {containerPort: 1, hostPort: 53, protocol: UDP}]", ""},
	})
}

func TestEnvironment(t *testing.T) {
	checkContainer(t, "env[0]", cases{
		{"name: 1.a-b, value: x", ""},
		{"value: x", "name Required"},
		{"name: a=b", "name Invalid"},
		{"name: A, value: x, valueFrom: {fieldRef: {fieldPath: metadata.name}}", "valueFrom Invalid"},
	})
	checkContainer(t, "", cases{
		{"envFrom: [{prefix: A_, configMapRef: {name: a}}, {secretRef: {name: a}}]", ""},
		{"envFrom: [{}]", "envFrom Invalid"},
		{"envFrom: [{configMapRef: {name: a}, secretRef: {name: a}}]", "envFrom Invalid"},
		{"envFrom: [{prefix: a=, configMapRef: {}}]", "envFrom[0].prefix Invalid, envFrom[0].configMapRef.name Required"},
		{"envFrom: [{secretRef: {name: A}}]", "envFrom[0].secretRef.name Invalid"},
	})
}

func TestValueFrom(t *testing.T) {
	variable := func(source string) string {
		return "spec: {" + kubetest.Container("env: [{name: A, valueFrom: {"+source+"}}]") + "}"
	}
	checkWith(t, kinds.Pods, "spec.containers[0].env[0].valueFrom", variable, cases{
		{"", "Invalid"},
		{"secretKeyRef: {name: a, key: k}", ""},
		{"secretKeyRef: {name: a, key: k}, configMapKeyRef: {name: a, key: k}", "Invalid"},
		{"secretKeyRef: {}", "secretKeyRef.name Invalid, secretKeyRef.key Required"},
		{"configMapKeyRef: {name: a, key: a/b}", "configMapKeyRef.key Invalid"},
		{"fieldRef: {fieldPath: status.podIPs}", ""},
		{"fieldRef: {}", "fieldRef.fieldPath Required"},
		{"fieldRef: {fieldPath: metadata.labels}", "fieldRef.fieldPath NotSupported"},
		{`fieldRef: {fieldPath: metadata.annotations}`, "fieldRef.fieldPath NotSupported"},
		{`fieldRef: {fieldPath: "metadata.labels['example.com/a']"}`, ""},
		{`fieldRef: {fieldPath: "metadata.labels['Example.com/a']"}`, "fieldRef Invalid"},
		{`fieldRef: {fieldPath: "metadata.annotations['Example.com/a']"}`, ""},
		{`fieldRef: {fieldPath: "metadata.annotations['a b']"}`, "fieldRef Invalid"},
		{"resourceFieldRef: {resource: limits.hugepages-2Mi}", ""},
		{"resourceFieldRef: {resource: limits.cpu, divisor: 1m}", ""},
		{"resourceFieldRef: {resource: requests.memory, divisor: 1Mi}", ""},
		{"resourceFieldRef: {}", "resourceFieldRef.resource Required"},
		{"resourceFieldRef: {resource: cpu}", "resourceFieldRef.resource NotSupported"},
		{"resourceFieldRef: {resource: limits.cpu, divisor: 1Mi}", "resourceFieldRef.divisor Invalid"},
		{"resourceFieldRef: {resource: limits.memory, divisor: 1m}", "resourceFieldRef.divisor Invalid"},
	})
}

func TestResources(t *testing.T) {
	checkContainer(t, "resources", cases{
		{"limits: {cpu: 1, memory: 1Gi, ephemeral-storage: 0, hugepages-2Mi: 2Mi, example.com/gpu: 1}", ""},
		{"requests: {cpu: 1000m, memory: 1Gi}, limits: {cpu: 1}", ""},
		{"requests: {cpu: 1001m}, limits: {cpu: 1}", "requests Invalid"},
		{"requests: {memory: -1}", "requests[memory] Invalid"},
		{"limits: {gpu: 1}", "limits[gpu] Invalid, requests[gpu] Invalid"},
		{"limits: {a/b/c: 1}", "limits[a/b/c] Invalid, requests[a/b/c] Invalid"},
	})
}

func TestProbes(t *testing.T) {
	const tcp = "tcpSocket: {port: 80}, "
	checkContainer(t, "livenessProbe", cases{
		{"exec: {command: [a]}, terminationGracePeriodSeconds: 1", ""},
		{"httpGet: {port: http, scheme: HTTPS, httpHeaders: [{name: X-A, value: b}]}", ""},
		{"grpc: {port: 1}", ""},
		{"", "Required"},
		{tcp + "exec: {command: [a]}", "tcpSocket Forbidden"},
		{"exec: {}", "exec.command Required"},
		{"httpGet: {port: '80', scheme: FTP}", "httpGet.port Invalid, httpGet.scheme NotSupported"},
		{"httpGet: {port: 80, httpHeaders: [{name: 'a b'}]}", "httpGet.httpHeaders Invalid"},
		{"tcpSocket: {port: 0}", "tcpSocket.port Invalid"},
		{"grpc: {port: 65536}", "grpc.port Invalid"},
		{tcp + "initialDelaySeconds: -1, timeoutSeconds: -1", "initialDelaySeconds Invalid, timeoutSeconds Invalid"},
		{tcp + "periodSeconds: -1, failureThreshold: -1", "periodSeconds Invalid, failureThreshold Invalid"},
		{tcp + "successThreshold: 2, terminationGracePeriodSeconds: 0", "successThreshold Invalid, terminationGracePeriodSeconds Invalid"},
	})
	checkContainer(t, "startupProbe", cases{{tcp + "successThreshold: 2", "successThreshold Invalid"}})
	checkContainer(t, "readinessProbe", cases{
		{tcp + "successThreshold: 2", ""},
		{tcp + "successThreshold: -1, terminationGracePeriodSeconds: 1", "successThreshold Invalid, terminationGracePeriodSeconds Invalid"},
	})
}

func TestHooks(t *testing.T) {
	checkContainer(t, "lifecycle", cases{
		{"postStart: {sleep: {seconds: 0}}, preStop: {sleep: {seconds: 30}}", ""},
		{"postStart: {sleep: {seconds: -1}}, preStop: {sleep: {seconds: 31}}", "postStart.sleep Invalid, preStop.sleep Invalid"},
		{"postStart: {}", "postStart Required"},
		{"preStop: {exec: {}}", "preStop.exec.command Required"},
	})
}

func TestContainerSecurity(t *testing.T) {
	checkContainer(t, "securityContext", cases{
		{"runAsUser: 0, runAsGroup: 2147483647, privileged: true", ""},
		{"runAsUser: -1, runAsGroup: 2147483648, procMount: Open", "runAsUser Invalid, runAsGroup Invalid, procMount NotSupported"},
		{"allowPrivilegeEscalation: false, privileged: false", ""},
		{"allowPrivilegeEscalation: true, privileged: true", ""},
		{"allowPrivilegeEscalation: false, privileged: true", "Invalid"},
		{"seccompProfile: {type: RuntimeDefault}, appArmorProfile: {type: Localhost, localhostProfile: a}", ""},
		{"seccompProfile: {type: Strict}", "seccompProfile.type NotSupported"},
		{"appArmorProfile: {type: Localhost}", "appArmorProfile.localhostProfile Required"},
		{"seccompProfile: {type: Unconfined, localhostProfile: a}", "seccompProfile.localhostProfile Invalid"},
	})
}

func TestMounts(t *testing.T) {
	const mount = "volumeMounts: [{name: data, mountPath: /a"
	checkContainer(t, "", cases{
		{mount + ", subPath: a..b, mountPropagation: None}, {name: data, mountPath: /b, subPathExpr: $(A)}]", ""},
		{"volumeMounts: [{mountPath: /a}]", "volumeMounts[0].name Required"},
		{"volumeMounts: [{name: data}]", "volumeMounts[0].mountPath Required"},
		{"volumeMounts: [{name: other, mountPath: /a}]", "volumeMounts[0].name NotFound"},
		{mount + "}, {name: data, mountPath: /a}]", "volumeMounts[1].mountPath Invalid"},
		{mount + ", subPath: /a}]", "volumeMounts.subPath Invalid"},
		{mount + ", subPathExpr: a/../b}]", "volumeMounts.subPathExpr Invalid"},
		{mount + ", subPath: a, subPathExpr: b}]", "volumeMounts[0].subPathExpr Invalid"},
		{mount + ", mountPropagation: Shared}]", "volumeMounts.mountPropagation NotSupported"},
	})
}
