package verdict

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// table returns all verdicts, in the order of the reference page.
func table() []section {
	return slices.Concat(common(), workloads(), jobs(), pods(), containers(), security(), scheduling(), volumes(), data(), storage(), networking(), scaling())
}

func common() []section {
	return []section{
		of[metav1.ObjectMeta](
			accept("name generateName namespace selfLink uid resourceVersion generation creationTimestamp deletionTimestamp"),
			accept("deletionGracePeriodSeconds labels annotations ownerReferences finalizers managedFields"),
		),
		of[metav1.LabelSelector](support("matchLabels matchExpressions")),
		of[metav1.LabelSelectorRequirement](support("key operator values")),
		of[corev1.LocalObjectReference](support("name")),
		object[corev1.Namespace](),
		of[corev1.NamespaceSpec](support("finalizers")),
		object[coordinationv1.Lease](accept("spec")),
		object[corev1.Event](
			accept("involvedObject related type reason action message source reportingComponent reportingInstance"),
			accept("eventTime series firstTimestamp lastTimestamp count"),
		),
		object[rbacv1.Role](accept("rules")),
		object[rbacv1.ClusterRole](accept("rules aggregationRule")),
		object[rbacv1.RoleBinding](accept("subjects roleRef")),
		object[rbacv1.ClusterRoleBinding](accept("subjects roleRef")),
	}
}

func workloads() []section {
	return []section{
		object[appsv1.Deployment](),
		of[appsv1.DeploymentSpec](
			support("replicas selector template strategy minReadySeconds revisionHistoryLimit paused progressDeadlineSeconds"),
			reject("scheduling", "each pod is scheduled separately"),
		),
		of[appsv1.DeploymentStrategy](support("type rollingUpdate")),
		of[appsv1.RollingUpdateDeployment](limit("maxSurge maxUnavailable", "see [Rollouts](#rollouts)")),
		object[appsv1.StatefulSet](),
		of[appsv1.StatefulSetSpec](
			support("replicas selector template volumeClaimTemplates serviceName podManagementPolicy updateStrategy"),
			support("revisionHistoryLimit minReadySeconds persistentVolumeClaimRetentionPolicy ordinals"),
		),
		of[appsv1.StatefulSetUpdateStrategy](support("type rollingUpdate")),
		of[appsv1.RollingUpdateStatefulSetStrategy](support("maxUnavailable partition")),
		of[appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy](support("whenDeleted whenScaled")),
		of[appsv1.StatefulSetOrdinals](reject("start", "ordinals start at 0")),
		object[appsv1.DaemonSet](),
		of[appsv1.DaemonSetSpec](support("selector template updateStrategy minReadySeconds revisionHistoryLimit")),
		of[appsv1.DaemonSetUpdateStrategy](support("type rollingUpdate")),
		of[appsv1.RollingUpdateDaemonSet](limit("maxSurge maxUnavailable", "any percentage below 100 means one node at a time")),
	}
}

func jobs() []section {
	return []section{
		object[batchv1.Job](),
		of[batchv1.JobSpec](
			support("parallelism completions activeDeadlineSeconds backoffLimitPerIndex selector manualSelector template"),
			support("ttlSecondsAfterFinished completionMode suspend podReplacementPolicy"),
			support("podFailurePolicy maxFailedIndexes successPolicy"),
			limit("backoffLimit", "cannot be changed"),
			reject("managedBy", "muster has no external controllers").unless("kubernetes.io/job-controller"),
			reject("scheduling", "pods are scheduled one by one"),
		),
		of[batchv1.PodFailurePolicy](support("rules")),
		of[batchv1.PodFailurePolicyRule](support("action onExitCodes onPodConditions"), ignore("name", "a failure's message does not name the rule")),
		of[batchv1.PodFailurePolicyOnExitCodesRequirement](support("containerName operator values")),
		of[batchv1.PodFailurePolicyOnPodConditionsPattern](
			reject("type", "use DisruptionTarget").unless("DisruptionTarget"),
			reject("status", "use True").unless("True"),
		),
		of[batchv1.SuccessPolicy](support("rules")),
		of[batchv1.SuccessPolicyRule](support("succeededIndexes succeededCount")),
		object[batchv1.CronJob](),
		of[batchv1.CronJobSpec](
			support("schedule timeZone suspend jobTemplate"),
			limit("concurrencyPolicy", "with Allow, a run waits until the previous run ends"),
			limit("startingDeadlineSeconds", "if set, the deadline is always one minute"),
			limit("successfulJobsHistoryLimit failedJobsHistoryLimit", "at most 100 Jobs of each outcome are kept"),
		),
		of[batchv1.JobTemplateSpec](support("metadata spec")),
	}
}

func data() []section {
	return []section{
		object[corev1.ConfigMap](support("immutable data binaryData")),
		object[corev1.Secret](support("immutable data stringData"), limit("type", "muster adds no service account token to a Secret")),
		object[corev1.ServiceAccount](accept("secrets"), support("imagePullSecrets automountServiceAccountToken")),
		object[corev1.PersistentVolumeClaim](),
		of[corev1.PersistentVolumeClaimSpec](
			support("resources"),
			limit("accessModes", "all pods that mount a claim run on one node, unless it is bound to an nfs PersistentVolume"),
			limit("storageClassName volumeName selector", "see [PersistentVolumes](../guides/kubernetes.md#persistentvolumes)"),
			ignore("volumeAttributesClassName", "the volume is a directory on a node's disk"),
			reject("dataSource dataSourceRef", "a volume starts empty; fill it with an init container"),
			reject("volumeMode", "use Filesystem").unless("Filesystem"),
		),
		of[corev1.VolumeResourceRequirements](limit("requests limits", "the size is not enforced")),
	}
}

func storage() []section {
	return []section{
		object[corev1.PersistentVolume](),
		of[corev1.PersistentVolumeSpec](
			support("capacity accessModes storageClassName mountOptions nodeAffinity nfs"),
			accept("claimRef"),
			limit("hostPath local", "a directory, without the file systems that are mounted below it"),
			ignore("persistentVolumeReclaimPolicy", "the data is always retained").unless("Retain"),
			ignore("volumeAttributesClassName", "muster has no storage drivers"),
			reject("volumeMode", "use Filesystem").unless("Filesystem"),
			reject("csi awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk glusterfs iscsi "+
				"photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume", "use hostPath, local or nfs"),
		),
		of[corev1.LocalVolumeSource](support("path"), ignore("fsType", "the path must be a directory")),
		of[corev1.VolumeNodeAffinity](support("required")),
		object[storagev1.StorageClass](
			reject("provisioner", "omit the class to get a directory on a node's disk, or use rancher.io/local-path or kubernetes.io/no-provisioner").
				unless("rancher.io/local-path", "muster/volume", NoProvisioner),
			limit("reclaimPolicy", "with Retain, the volume of a deleted claim is kept for the next claim of that name"),
			accept("parameters mountOptions allowVolumeExpansion allowedTopologies"), // checkClass warns if there is a provisioner
			ignore("volumeBindingMode", "a claim is bound immediately, and its pods follow the volume").unless("Immediate"),
		),
	}
}

// NoProvisioner is the provisioner of a StorageClass whose claims wait for a PersistentVolume.
const NoProvisioner = "kubernetes.io/no-provisioner"

// The names of muster's built-in StorageClass and IngressClass.
const (
	StorageClass = "muster"
	IngressClass = "muster"
)

func networking() []section {
	return []section{
		object[corev1.Service](),
		of[corev1.ServiceSpec](
			support("ports type sessionAffinity sessionAffinityConfig externalName publishNotReadyAddresses"),
			support("selector allocateLoadBalancerNodePorts trafficDistribution"),
			limit("clusterIP clusterIPs", "you cannot choose the address"),
			limit("loadBalancerSourceRanges", "also restricts the node port"),
			limit("externalTrafficPolicy", "every node serves the port and preserves the client's address"),
			ignore("loadBalancerIP loadBalancerClass healthCheckNodePort", "every node serves the port on its own addresses"),
			reject("externalIPs", "use type LoadBalancer or NodePort"),
			reject("internalTrafficPolicy", "to reach the pod on the same node, use a hostPort or the trafficDistribution PreferSameNode").unless("Cluster"),
			reject("ipFamilies", "Services have only IPv4 addresses").unless("[IPv4]"),
			reject("ipFamilyPolicy", "Services have only IPv4 addresses").unless("SingleStack", "PreferDualStack"),
		),
		of[corev1.ServicePort](support("name protocol appProtocol port targetPort nodePort")),
		of[corev1.SessionAffinityConfig](support("clientIP")),
		of[corev1.ClientIPConfig](ignore("timeoutSeconds", "the affinity does not expire").unless("10800")),
		object[corev1.Endpoints](accept("subsets")),
		object[discoveryv1.EndpointSlice](accept("endpoints ports"), reject("addressType", "use a Service of type ExternalName").unless("IPv4", "IPv6")),
		object[networkingv1.NetworkPolicy](support("spec")),
		of[networkingv1.NetworkPolicySpec](
			support("ingress egress"),
			limit("podSelector", "cannot use the labels that contain a pod's name or index"),
			limit("policyTypes", "Egress needs an egress rule that allows all traffic, or a [waiver](#access-restrictions)"),
		),
		of[networkingv1.NetworkPolicyIngressRule](support("ports from")),
		of[networkingv1.NetworkPolicyEgressRule](support("ports to")),
		of[networkingv1.NetworkPolicyPort](support("protocol port endPort")),
		of[networkingv1.NetworkPolicyPeer](support("podSelector namespaceSelector ipBlock")),
		of[networkingv1.IPBlock](support("cidr except")),
		object[networkingv1.Ingress](),
		of[networkingv1.IngressSpec](
			support("defaultBackend tls rules"),
			ignore("ingressClassName", "muster's HTTP proxy serves the Ingress, because no IngressClass assigns it to another controller").
				unless(IngressClass),
		),
		object[networkingv1.IngressClass](accept("spec")),
		of[networkingv1.IngressTLS](support("hosts secretName")),
		of[networkingv1.IngressRule](support("host http")),
		of[networkingv1.HTTPIngressRuleValue](support("paths")),
		of[networkingv1.HTTPIngressPath](support("backend"), limit("path pathType", "ImplementationSpecific means Prefix; patterns are rejected")),
		of[networkingv1.IngressBackend](support("service"), reject("resource", "use a Service")),
		of[networkingv1.IngressServiceBackend](support("name port")),
		of[networkingv1.ServiceBackendPort](support("name number")),
	}
}

func scaling() []section {
	return []section{
		object[autoscalingv2.HorizontalPodAutoscaler](),
		of[autoscalingv2.HorizontalPodAutoscalerSpec](
			support("minReplicas maxReplicas metrics behavior"),
			limit("scaleTargetRef", "a Deployment or a StatefulSet"),
		),
		of[autoscalingv2.CrossVersionObjectReference](support("apiVersion kind name")),
		of[autoscalingv2.MetricSpec](
			support("type resource"),
			reject("object pods containerResource external", "use a Resource metric"),
		),
		of[autoscalingv2.ResourceMetricSource](support("target"), reject("name", "use cpu or memory").unless("cpu", "memory")),
		of[autoscalingv2.MetricTarget](support("type averageValue averageUtilization"), reject("value", "use averageValue")),
		of[autoscalingv2.HorizontalPodAutoscalerBehavior](support("scaleUp scaleDown")),
		of[autoscalingv2.HPAScalingRules](
			support("stabilizationWindowSeconds"),
			limit("policies", "converted to a fixed step of at least 1 pod every 15 s"),
			reject("selectPolicy", "use Max or Min").unless("Max", "Min"),
			ignore("tolerance", "the tolerance is 10 %"),
		),
		of[autoscalingv2.HPAScalingPolicy](support("type value periodSeconds")),
		object[policyv1.PodDisruptionBudget](),
		of[policyv1.PodDisruptionBudgetSpec](support("minAvailable maxUnavailable selector unhealthyPodEvictionPolicy")),
	}
}
