package validation_test

import (
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestSelectorAndTemplate(t *testing.T) {
	for _, resource := range []string{kinds.Deployments, kinds.StatefulSets, kinds.DaemonSets} {
		check(t, resource, "spec", cases{
			{"selector: {matchLabels: null, matchExpressions: [{key: app, operator: Exists}]}", ""},
			{"selector: {matchLabels: null}", "selector Invalid"},
			{"selector: {matchLabels: {app: other}}", "template.metadata.labels Invalid"},
			{"template: {spec: {restartPolicy: Never}}", "template.spec.restartPolicy NotSupported"},
			{"template: {spec: {activeDeadlineSeconds: 1}}", "template.spec.activeDeadlineSeconds Forbidden"},
			{"template: {metadata: {labels: {a: b c}, annotations: {a b: c}}}", "template.labels Invalid, template.annotations Invalid"},
			{"template: {spec: {containers: []}}", "template.spec.containers Required"},
			{"minReadySeconds: -1", "minReadySeconds Invalid"},
		})
	}
}

func TestDeployment(t *testing.T) {
	check(t, kinds.Deployments, "spec", cases{
		{"replicas: 0, revisionHistoryLimit: 0, minReadySeconds: 599, strategy: {type: Recreate}", ""},
		{"replicas: -1, revisionHistoryLimit: -1", "replicas Invalid, revisionHistoryLimit Invalid"},
		{"selector: null", "selector Required, template.metadata.labels Invalid"},
		{"minReadySeconds: 600", "progressDeadlineSeconds Invalid"},
		{"strategy: {type: Canary}", "strategy.type NotSupported"},
		{"strategy: {type: Recreate, rollingUpdate: {}}", "strategy.rollingUpdate Forbidden"},
	})
	check(t, kinds.Deployments, "spec.strategy.rollingUpdate", cases{
		{"maxSurge: 0, maxUnavailable: 100%", ""},
		{"maxSurge: 200%, maxUnavailable: 0", ""},
		{"maxUnavailable: 101", ""},
		{"maxUnavailable: 101%", "maxUnavailable Invalid"},
		{"maxSurge: 0%, maxUnavailable: 0", "maxUnavailable Invalid"},
		{"maxSurge: -1, maxUnavailable: half", "maxSurge Invalid, maxUnavailable Invalid"},
	})
}

func TestDaemonSet(t *testing.T) {
	check(t, kinds.DaemonSets, "spec", cases{
		{"updateStrategy: {type: OnDelete}", ""},
		{"updateStrategy: {type: Recreate}, revisionHistoryLimit: -1", "updateStrategy.type NotSupported, revisionHistoryLimit Invalid"},
	})
	check(t, kinds.DaemonSets, "spec.updateStrategy.rollingUpdate", cases{
		{"maxUnavailable: 0, maxSurge: 1", ""},
		{"maxUnavailable: 0, maxSurge: 101%", "maxSurge Invalid"},
		{"maxUnavailable: 1, maxSurge: 1", "maxSurge Invalid"},
		{"maxUnavailable: 0", "maxUnavailable Required"},
	})
}

func TestStatefulSet(t *testing.T) {
	const claim, retention = "volumeClaimTemplates: [{metadata: {name: data}, spec: {" + kubetest.ClaimSpec + "}}], ", "persistentVolumeClaimRetentionPolicy"
	mounts := kubetest.Container("volumeMounts: [{name: data, mountPath: /a}]")
	check(t, kinds.StatefulSets, "spec", cases{
		{"podManagementPolicy: Parallel, serviceName: db, ordinals: {start: 0}, updateStrategy: {type: OnDelete}", ""},
		{"replicas: -1, serviceName: a.b, ordinals: {start: -1}", "replicas Invalid, serviceName Invalid, ordinals.start Invalid"},
		{"podManagementPolicy: Random, updateStrategy: {type: Canary}", "podManagementPolicy NotSupported, updateStrategy.type NotSupported"},
		{"updateStrategy: {type: OnDelete, rollingUpdate: {}}", "updateStrategy.rollingUpdate Invalid"},
		{claim + "template: {spec: {" + mounts + "}}", ""},
		{claim + "template: {spec: {volumes: [{name: data}], " + mounts + "}}", ""},
		{claim + "template: {spec: {volumes: [{name: other}], " + mounts + "}}", ""},
	})
	check(t, kinds.StatefulSets, "spec."+retention, cases{{"whenDeleted: Keep, whenScaled: Keep", "whenDeleted NotSupported, whenScaled NotSupported"}})
	check(t, kinds.StatefulSets, "spec.volumeClaimTemplates[0]", cases{{"", "metadata.name Required, spec.accessModes Required, spec.resources[storage] Required"}})
	check(t, kinds.StatefulSets, "spec.updateStrategy.rollingUpdate", cases{
		{"partition: 1, maxUnavailable: 1", ""},
		{"partition: -1, maxUnavailable: 0", "partition Invalid, maxUnavailable Invalid"},
	})
}

func TestJob(t *testing.T) {
	check(t, kinds.Jobs, "spec", cases{
		{"parallelism: 0, backoffLimit: 0, ttlSecondsAfterFinished: 0", ""},
		{"parallelism: -1, completions: -1, backoffLimit: -1", "parallelism Invalid, completions Invalid, backoffLimit Invalid"},
		{"activeDeadlineSeconds: -1, ttlSecondsAfterFinished: -1", "activeDeadlineSeconds Invalid, ttlSecondsAfterFinished Invalid"},
		{"completionMode: Indexed, backoffLimitPerIndex: -1", "backoffLimitPerIndex Invalid"},
		{"completionMode: Indexed, parallelism: 2", "completions Required"},
		{"completionMode: Sorted, podReplacementPolicy: Never", "completionMode NotSupported, podReplacementPolicy NotSupported"},
		{"template: {spec: {restartPolicy: null, containers: []}}", "template.spec.restartPolicy Required, template.spec.containers Required"},
		{"template: {metadata: {labels: {job-name: other}}}", "template.metadata.labels[job-name] Invalid"},
		{"manualSelector: true, selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}}", ""},
		{"manualSelector: true", "selector Required, template.metadata.labels Invalid"},
	})
}

func TestCronJob(t *testing.T) {
	check(t, kinds.CronJobs, "spec", cases{
		{"schedule: '@hourly', timeZone: Etc/UTC, concurrencyPolicy: Replace", ""},
		{"schedule: null", "schedule Required"},
		{"schedule: '60 * * * *'", "schedule Invalid"},
		{"schedule: 'TZ=UTC 0 * * * *'", "schedule Invalid"},
		{"timeZone: ''", "timeZone Invalid"},
		{"timeZone: Local", "timeZone Invalid"},
		{"timeZone: Mars/Olympus", "timeZone Invalid"},
		{"concurrencyPolicy: Queue, startingDeadlineSeconds: -1", "concurrencyPolicy NotSupported, startingDeadlineSeconds Invalid"},
		{"successfulJobsHistoryLimit: -1, failedJobsHistoryLimit: -1", "successfulJobsHistoryLimit Invalid, failedJobsHistoryLimit Invalid"},
	})
	check(t, kinds.CronJobs, "spec.jobTemplate.spec", cases{
		{"selector: {}, parallelism: -1", "selector Invalid, parallelism Invalid"},
		{"manualSelector: true", "manualSelector Forbidden"},
	})
}

func TestDisruptionBudget(t *testing.T) {
	check(t, kinds.PodDisruptionBudgets, "spec", cases{
		{"minAvailable: 100%, unhealthyPodEvictionPolicy: AlwaysAllow", ""},
		{"minAvailable: 1, maxUnavailable: 1", "Invalid"},
		{"minAvailable: 101%, selector: " + badSelector, "minAvailable Invalid, selector.matchLabels Invalid"},
		{"maxUnavailable: -1, unhealthyPodEvictionPolicy: Never", "maxUnavailable Invalid, unhealthyPodEvictionPolicy NotSupported"},
	})
}

func TestAutoscaler(t *testing.T) {
	check(t, kinds.HorizontalPodAutoscalers, "spec", cases{
		{"minReplicas: 1, maxReplicas: 1", ""},
		{"minReplicas: -1, maxReplicas: 0", "minReplicas Invalid, maxReplicas Invalid"},
		{"minReplicas: 6", "maxReplicas Invalid"},
		{"scaleTargetRef: {kind: null, name: a/b}", "scaleTargetRef.kind Required, scaleTargetRef.name Invalid"},
	})
	for _, direction := range []string{"scaleUp", "scaleDown"} {
		check(t, kinds.HorizontalPodAutoscalers, "spec.behavior."+direction, cases{
			{"stabilizationWindowSeconds: 3600, selectPolicy: Min, policies: [{type: Pods, value: 1, periodSeconds: 1800}]", ""},
			{"stabilizationWindowSeconds: 3601, selectPolicy: Mean", "stabilizationWindowSeconds Invalid, selectPolicy NotSupported"},
			{"stabilizationWindowSeconds: -1, policies: []", "stabilizationWindowSeconds Invalid, policies Required"},
			{"policies: [{}]", "policies[0].type NotSupported, policies[0].value Invalid, policies[0].periodSeconds Invalid"},
			{"policies: [{type: Percent, value: 1, periodSeconds: 1801}]", "policies[0].periodSeconds Invalid"},
		})
	}
}

func TestAutoscalerMetrics(t *testing.T) {
	const target = "target: {type: Utilization, averageUtilization: 1}"
	cpu := func(fields string) string { return "type: Resource, resource: {name: cpu, target: {" + fields + "}}" }
	check(t, kinds.HorizontalPodAutoscalers, "spec.metrics[0]", cases{
		{"type: ContainerResource, containerResource: {name: cpu, container: app, " + target + "}", ""},
		{"type: ContainerResource, containerResource: {" + target + "}", "containerResource.name Required, containerResource.container Required"},
		{"", "type Required"},
		{"type: Pods, resource: {" + target + "}", "pods Required, resource.name Required"},
		{cpu("type: AverageValue, averageValue: 1m"), ""},
		{cpu("type: AverageValue, averageValue: 1m") + ", containerResource: {name: cpu, container: app, " + target + "}", "containerResource Forbidden"},
		{cpu("type: AverageValue, averageValue: 0"), "resource.target.averageValue Invalid"},
		{cpu("type: Utilization, averageUtilization: 0"), "resource.target.averageUtilization Invalid"},
		{cpu("type: Utilization"), "resource.target.averageUtilization Required"},
		{cpu("type: Utilization, averageUtilization: 1, averageValue: 1"), "resource.target.averageValue Forbidden"},
	})
}

func TestJobPolicies(t *testing.T) {
	const indexed = "completionMode: Indexed, completions: 4, "
	success := func(rule string) string { return indexed + "successPolicy: {rules: [{" + rule + "}]}" }
	check(t, kinds.Jobs, "spec", cases{
		{success("succeededIndexes: '0,2-3', succeededCount: 3"), ""},
		{success("succeededIndexes: '0,2-3', succeededCount: 4"), "successPolicy.rules[0].succeededCount Invalid"},
		{success("succeededIndexes: '2,1'"), "successPolicy.rules[0].succeededIndexes Invalid"},
		{success("succeededIndexes: '0-4'"), "successPolicy.rules[0].succeededIndexes Invalid"},
		{success(""), "successPolicy.rules[0] Required"},
		{"successPolicy: {rules: [{succeededCount: 1}]}", "successPolicy Invalid"},
		{indexed + "maxFailedIndexes: 5", "maxFailedIndexes Invalid, backoffLimitPerIndex Required"},
	})
	check(t, kinds.Jobs, "spec.podFailurePolicy", cases{
		{"rules: [{action: Ignore}]", "rules[0] Invalid"},
		{
			"rules: [{action: FailIndex, onExitCodes: {operator: In, values: [0], containerName: none}}]",
			"rules[0].action Invalid, rules[0].onExitCodes.values Invalid, rules[0].onExitCodes.containerName Invalid",
		},
	})
}
