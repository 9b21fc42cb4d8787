package defaults_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

// cases pairs submitted fields with fields of the result, in the notation of [kubetest.Match].
type cases []struct{ fields, want string }

// check sets the defaults of an object for each case. All fields are relative to path.
func check(t *testing.T, resource, path string, list cases) {
	t.Helper()
	for _, c := range list {
		obj := kubetest.Object(t, resource, kubetest.Nest(path, c.fields))
		kubetest.Match(t, resource+" "+c.fields, obj, kubetest.Nest(path, c.want))
	}
}

func TestPod(t *testing.T) {
	check(t, kinds.Pods, "spec", cases{
		{"", "dnsPolicy: ClusterFirst, restartPolicy: Always, schedulerName: default-scheduler, securityContext: {}"},
		{"", "terminationGracePeriodSeconds: 30, enableServiceLinks: true"},
		{"terminationGracePeriodSeconds: 0, restartPolicy: Never", "terminationGracePeriodSeconds: 0, restartPolicy: Never"},
		{"terminationGracePeriodSeconds: -5", "terminationGracePeriodSeconds: 1"},
		{"serviceAccount: old", "serviceAccountName: old"},
		{"serviceAccount: old, serviceAccountName: new", "serviceAccount: new, serviceAccountName: new"},
		{"hostNetwork: true, containers: [{ports: [{containerPort: 80}]}]", "containers: [{ports: [{hostPort: 80}]}]"},
	})
}

func TestTemplatesLackTheDefaultsOfPods(t *testing.T) {
	list := cases{
		{"", "dnsPolicy: ClusterFirst, enableServiceLinks: null"},
		{"containers: [{resources: {limits: {cpu: 1}}}]", "containers: [{resources: {requests: null}}]"},
		{"hostNetwork: true, containers: [{ports: [{containerPort: 80}]}]", "containers: [{ports: [{hostPort: null}]}]"},
	}
	for _, resource := range []string{kinds.Deployments, kinds.StatefulSets, kinds.DaemonSets, kinds.Jobs} {
		check(t, resource, "spec.template.spec", list)
	}
	check(t, kinds.CronJobs, "spec.jobTemplate.spec.template.spec", list)
}

func TestContainers(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("0", 64)
	for _, path := range []string{"spec.containers[0]", "spec.initContainers[0]"} {
		check(t, kinds.Pods, path, cases{
			{"", "terminationMessagePath: /dev/termination-log, terminationMessagePolicy: File, imagePullPolicy: IfNotPresent"},
			{"image: nginx", "imagePullPolicy: Always"},
			{"image: nginx:latest", "imagePullPolicy: Always"},
			{"image: registry:5000/nginx", "imagePullPolicy: Always"},
			{"image: nginx:latest" + digest, "imagePullPolicy: Always"},
			{"image: nginx:1", "imagePullPolicy: IfNotPresent"},
			{"image: nginx" + digest, "imagePullPolicy: IfNotPresent"},
			{"ports: [{containerPort: 80}, {protocol: UDP}]", "ports: [{protocol: TCP, hostPort: null}, {protocol: UDP}]"},
			{"env: [{}, {valueFrom: {}}, {valueFrom: {fieldRef: {}}}]", "env: [{}, {}, {valueFrom: {fieldRef: {apiVersion: v1}}}]"},
			{"resources: {limits: {cpu: 100u}}", "resources: {limits: {cpu: 1m}, requests: {cpu: 1m}}"},
			{"resources: {limits: {cpu: 2, memory: 1Gi}, requests: {cpu: 0}}", "resources: {requests: {cpu: '0', memory: 1Gi}}"},
			{"livenessProbe: {}", "livenessProbe: {timeoutSeconds: 1, periodSeconds: 10, successThreshold: 1, failureThreshold: 3}"},
			{"readinessProbe: {httpGet: {}}", "readinessProbe: {httpGet: {path: /, scheme: HTTP}}"},
			{"startupProbe: {grpc: {}}", "startupProbe: {grpc: {service: ''}}"},
			{"lifecycle: {preStop: {httpGet: {}}}", "lifecycle: {postStart: null, preStop: {httpGet: {path: /}}}"},
		})
	}
}

func TestVolumes(t *testing.T) {
	const items, versioned = "items: [{fieldRef: {}}]", "items: [{fieldRef: {apiVersion: v1}}]"
	check(t, kinds.Pods, "spec.volumes[0]", cases{
		{"", "emptyDir: {}"},
		{"nfs: {}", "emptyDir: null"},
		{"hostPath: {}", "hostPath: {type: ''}"},
		{"secret: {}", "secret: {defaultMode: 0644}"},
		{"configMap: {}", "configMap: {defaultMode: 0644}"},
		{"downwardAPI: {" + items + "}", "downwardAPI: {defaultMode: 0644, " + versioned + "}"},
		{"projected: {sources: [{downwardAPI: {" + items + "}}]}", "projected: {defaultMode: 0644, sources: [{downwardAPI: {" + versioned + "}}]}"},
		{"projected: {sources: [{serviceAccountToken: {}}]}", "projected: {sources: [{serviceAccountToken: {expirationSeconds: 3600}}]}"},
		{"ephemeral: {}", "ephemeral: {volumeClaimTemplate: null}"},
		{"ephemeral: {volumeClaimTemplate: {}}", "ephemeral: {volumeClaimTemplate: {spec: {volumeMode: Filesystem}}}"},
		{"image: {reference: data}", "image: {pullPolicy: Always}"},
	})
}

func TestLongRunningWorkloads(t *testing.T) {
	check(t, kinds.Deployments, "spec", cases{
		{"", "replicas: 1, revisionHistoryLimit: 10, progressDeadlineSeconds: 600"},
		{"", "strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 25%}}"},
		{"replicas: 0, strategy: {type: Recreate}", "replicas: 0, strategy: {rollingUpdate: null}"},
	})
	check(t, kinds.DaemonSets, "spec", cases{
		{"", "revisionHistoryLimit: 10, updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}"},
		{"updateStrategy: {type: OnDelete}", "updateStrategy: {rollingUpdate: null}"},
	})
	check(t, kinds.StatefulSets, "spec", cases{
		{"", "replicas: 1, revisionHistoryLimit: 10, podManagementPolicy: OrderedReady"},
		{"", "persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}"},
		{"", "updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}"},
		{"updateStrategy: {type: RollingUpdate}", "updateStrategy: {rollingUpdate: null}"},
		{"updateStrategy: {type: OnDelete, rollingUpdate: {}}", "updateStrategy: {rollingUpdate: {partition: null}}"},
		{"volumeClaimTemplates: [{}]", "volumeClaimTemplates: [{kind: PersistentVolumeClaim, spec: {volumeMode: Filesystem}, status: {phase: Pending}}]"},
	})
}

func TestJobs(t *testing.T) {
	check(t, kinds.Jobs, "spec", cases{
		{"", "completions: 1, parallelism: 1, backoffLimit: 6, completionMode: NonIndexed"},
		{"", "suspend: false, manualSelector: false, podReplacementPolicy: TerminatingOrFailed"},
		{"parallelism: 2", "completions: null"},
		{"backoffLimitPerIndex: 1", "backoffLimit: 2147483647"},
		{"podFailurePolicy: {rules: [{onPodConditions: [{}]}]}", "podReplacementPolicy: Failed, podFailurePolicy: {rules: [{onPodConditions: [{status: 'True'}]}]}"},
	})
	const labeled = "spec: {template: {metadata: {labels: {a: b}}}}"
	check(t, kinds.Jobs, "", cases{
		{labeled, "metadata: {labels: {a: b}}"},
		{labeled + ", metadata: {labels: {c: d}}", "metadata: {labels: {a: null, c: d}}"},
	})
	check(t, kinds.CronJobs, "spec", cases{
		{"", "concurrencyPolicy: Allow, suspend: false, successfulJobsHistoryLimit: 3, failedJobsHistoryLimit: 1"},
		{"", "jobTemplate: {spec: {backoffLimit: null}}"},
	})
}

func TestAutoscaler(t *testing.T) {
	const double = "{type: Percent, value: 100, periodSeconds: 15}"
	check(t, kinds.HorizontalPodAutoscalers, "", cases{{"apiVersion: autoscaling/v1", "spec: {minReplicas: 1}"}})
	check(t, kinds.HorizontalPodAutoscalers, "spec", cases{
		{"", "minReplicas: 1, behavior: null, metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}]"},
		{"metrics: [{type: Pods}]", "metrics: [{type: Pods}]"},
	})
	check(t, kinds.HorizontalPodAutoscalers, "spec.behavior", cases{
		{"", "scaleUp: {stabilizationWindowSeconds: 0, selectPolicy: Max, policies: [{type: Pods, value: 4, periodSeconds: 15}, " + double + "]}"},
		{"", "scaleDown: {stabilizationWindowSeconds: null, selectPolicy: Max, policies: [" + double + "]}"},
		{"scaleUp: {policies: [{value: 1}]}", "scaleUp: {policies: [{value: 1}]}"},
	})
}

func TestNetwork(t *testing.T) {
	check(t, kinds.Services, "spec", cases{
		{"", "type: ClusterIP, sessionAffinity: None, internalTrafficPolicy: Cluster, externalTrafficPolicy: null"},
		{"ports: [{port: 1}, {port: 2, targetPort: ''}, {targetPort: http}]", "ports: [{targetPort: 1, protocol: TCP}, {targetPort: 2}, {targetPort: http}]"},
		{"sessionAffinityConfig: {}", "sessionAffinityConfig: null"},
		{"sessionAffinity: ClientIP", "sessionAffinityConfig: {clientIP: {timeoutSeconds: 10800}}"},
		{"externalIPs: [192.0.2.1]", "externalTrafficPolicy: Cluster"},
		{"type: NodePort", "externalTrafficPolicy: Cluster, allocateLoadBalancerNodePorts: null"},
		{"type: LoadBalancer", "externalTrafficPolicy: Cluster, allocateLoadBalancerNodePorts: true"},
		{"type: ExternalName, externalIPs: [192.0.2.1]", "externalTrafficPolicy: null, internalTrafficPolicy: null"},
	})
	check(t, kinds.NetworkPolicies, "spec", cases{
		{"ingress: [{ports: [{}]}]", "policyTypes: [Ingress], ingress: [{ports: [{protocol: TCP}]}]"},
		{"egress: [{ports: [{}]}]", "policyTypes: [Ingress, Egress], egress: [{ports: [{protocol: TCP}]}]"},
		{"policyTypes: [Egress]", "policyTypes: [Egress]"},
	})
}

func TestStorage(t *testing.T) {
	check(t, kinds.Secrets, "", cases{
		{"stringData: {a: x}", "type: Opaque, data: {a: eA==}, stringData: null"},
		{"data: {a: eQ==, b: eQ==}, stringData: {a: x}", "data: {a: eA==, b: eQ==}"},
	})
	check(t, kinds.PersistentVolumeClaims, "spec", cases{{"", "volumeMode: Filesystem"}})
	check(t, kinds.PersistentVolumes, "spec", cases{
		{"", "volumeMode: Filesystem, persistentVolumeReclaimPolicy: Retain, hostPath: {type: ''}"},
		{"hostPath: null", "hostPath: null"},
	})
	check(t, kinds.StorageClasses, "", cases{{"", "reclaimPolicy: Delete, volumeBindingMode: Immediate"}})
}

func TestNamespaceAndBindings(t *testing.T) {
	check(t, kinds.Namespaces, "metadata", cases{
		{"labels: {kubernetes.io/metadata.name: other}", "labels: {kubernetes.io/metadata.name: web}"},
		{"name: null", "labels: null"},
	})
	const rbac = "{apiGroup: rbac.authorization.k8s.io}"
	for _, resource := range []string{kinds.RoleBindings, kinds.ClusterRoleBindings} {
		check(t, resource, "", cases{
			{"", "roleRef: " + rbac},
			{"subjects: [{kind: User}, {kind: Group}, {kind: ServiceAccount}]", "subjects: [" + rbac + ", " + rbac + ", {apiGroup: null}]"},
		})
	}
}
