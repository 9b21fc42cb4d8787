package verdict

import corev1 "k8s.io/api/core/v1"

const (
	noSELinux  = "containers get no SELinux label"
	onlyLinux  = "all nodes run Linux"
	noClaims   = "request an extended resource, such as nvidia.com/gpu"
	useFSGroup = "root owns the files; use fsGroup or the mode"
	probeHost  = "an IP address, which is contacted from the pod's network; localhost means the pod"
)

func pods() []section {
	return []section{
		object[corev1.Pod](),
		of[corev1.PodTemplateSpec](support("metadata spec")),
		of[corev1.PodSpec](
			support("volumes initContainers containers restartPolicy terminationGracePeriodSeconds dnsPolicy dnsConfig"),
			support("nodeSelector nodeName hostPID hostIPC hostUsers securityContext imagePullSecrets hostname subdomain"),
			support("affinity tolerations hostAliases topologySpreadConstraints os"),
			limit("hostNetwork", "a Service reaches only the pod's declared ports"),
			support("serviceAccountName serviceAccount automountServiceAccountToken enableServiceLinks"),
			ignore("schedulerName", "muster has one scheduler").unless("default-scheduler"),
			ignore("priorityClassName", "all pods have the same priority"),
			ignore("priority", "all pods have the same priority").unless("0"),
			ignore("preemptionPolicy", "all pods have the same priority").unless("PreemptLowerPriority"),
			ignore("overhead", "only the containers' requests are reserved"),
			ignore("readinessGates", "only probes determine readiness"),
			support("shareProcessNamespace"),
			support("activeDeadlineSeconds"),
			reject("ephemeralContainers", "use kubectl exec"),
			reject("runtimeClassName", "each node selects its runtime"),
			reject("setHostnameAsFQDN hostnameOverride", "use hostname and subdomain"),
			reject("schedulingGates schedulingGroup evictionResponders", "muster has no external controllers"),
			reject("resources", "set the resources of each container"),
			reject("resourceClaims", noClaims),
			reject("podNetwork", "each pod has a network").unless("Default"),
		),
		of[corev1.PodOS](reject("name", onlyLinux).unless("linux")),
		of[corev1.HostAlias](support("ip hostnames")),
		of[corev1.PodDNSConfig](support("nameservers searches options")),
		of[corev1.PodDNSConfigOption](support("name value")),
	}
}

func containers() []section {
	return []section{
		of[corev1.Container](
			support("name image command args workingDir ports envFrom env resources volumeMounts lifecycle imagePullPolicy"),
			support("livenessProbe readinessProbe startupProbe securityContext stdin stdinOnce tty"),
			limit("restartPolicy", "only for init containers; must be Always"),
			support("terminationMessagePath terminationMessagePolicy"),
			ignore("resizePolicy", "a change of resources replaces the pod"),
			reject("restartPolicyRules", "use the pod's restartPolicy"),
			reject("volumeDevices", "use volumeMounts"),
			reject("hostCgroupNamespace", "each container has its own cgroup namespace").unless("false"),
		),
		of[corev1.ContainerPort](support("name hostPort containerPort protocol hostIP")),
		of[corev1.EnvVar](support("name value valueFrom")),
		of[corev1.EnvVarSource](
			support("fieldRef configMapKeyRef secretKeyRef"),
			limit("resourceFieldRef", "if the referenced limit is not set, the value is the node's capacity"),
			reject("fileKeyRef", "read the file in the container's command"),
		),
		of[corev1.EnvFromSource](support("prefix configMapRef secretRef")),
		of[corev1.ConfigMapEnvSource](support("name optional")),
		of[corev1.SecretEnvSource](support("name optional")),
		of[corev1.ConfigMapKeySelector](support("name key optional")),
		of[corev1.SecretKeySelector](support("name key optional")),
		of[corev1.ObjectFieldSelector](support("apiVersion fieldPath")),
		of[corev1.ResourceFieldSelector](support("containerName resource divisor")),
		of[corev1.ResourceRequirements](
			limit("requests limits", "ephemeral-storage is ignored, and huge pages are rejected; only the first container can request extended resources, which become generic resources"),
			reject("claims", noClaims),
		),
		of[corev1.Probe](
			support("exec httpGet tcpSocket grpc initialDelaySeconds timeoutSeconds periodSeconds successThreshold failureThreshold"),
			ignore("terminationGracePeriodSeconds", "the pod's grace period applies"),
		),
		of[corev1.ExecAction](support("command")),
		of[corev1.HTTPGetAction](
			support("path port scheme httpHeaders"),
			limit("host", probeHost),
			reject("protocol", "use HTTP1 or a grpc probe").unless("HTTP1"),
		),
		of[corev1.HTTPHeader](support("name value")),
		of[corev1.TCPSocketAction](support("port"), limit("host", probeHost)),
		of[corev1.GRPCAction](support("port service"), reject("mode", "use a tcpSocket probe").unless("Plaintext")),
		of[corev1.Lifecycle](support("postStart preStop stopSignal")),
		of[corev1.LifecycleHandler](support("exec httpGet tcpSocket sleep")),
		of[corev1.SleepAction](support("seconds")),
	}
}

func security() []section {
	return []section{
		of[corev1.PodSecurityContext](
			support("runAsUser runAsGroup runAsNonRoot supplementalGroups fsGroup fsGroupChangePolicy sysctls"),
			support("seccompProfile appArmorProfile"),
			ignore("seLinuxOptions seLinuxChangePolicy", noSELinux),
			ignore("windowsOptions", onlyLinux),
			reject("supplementalGroupsPolicy", "the groups in the image are always added").unless("Merge"),
		),
		of[corev1.SecurityContext](
			support("capabilities privileged runAsUser runAsGroup runAsNonRoot readOnlyRootFilesystem allowPrivilegeEscalation"),
			support("procMount seccompProfile appArmorProfile"),
			ignore("seLinuxOptions", noSELinux),
			ignore("windowsOptions", onlyLinux),
			reject("cgroupOptions", "only a privileged container can write to its cgroup"),
		),
		of[corev1.Capabilities](support("add drop")),
		of[corev1.Sysctl](support("name value")),
		of[corev1.SeccompProfile](
			limit("type", "the default is RuntimeDefault"),
			reject("localhostProfile oci", "use RuntimeDefault or Unconfined"),
		),
		of[corev1.AppArmorProfile](support("type localhostProfile")),
	}
}

func scheduling() []section {
	const required, preferred = "requiredDuringSchedulingIgnoredDuringExecution", " preferredDuringSchedulingIgnoredDuringExecution"
	return []section{
		of[corev1.Affinity](support("nodeAffinity podAffinity podAntiAffinity")),
		of[corev1.NodeAffinity](support(required + preferred)),
		of[corev1.PodAffinity](support(required + preferred)),
		of[corev1.PodAntiAffinity](support(required + preferred)),
		of[corev1.NodeSelector](support("nodeSelectorTerms")),
		of[corev1.NodeSelectorTerm](support("matchExpressions matchFields")),
		of[corev1.NodeSelectorRequirement](support("key operator values")),
		of[corev1.PreferredSchedulingTerm](support("weight preference")),
		of[corev1.WeightedPodAffinityTerm](support("weight podAffinityTerm")),
		of[corev1.PodAffinityTerm](
			support("labelSelector topologyKey matchLabelKeys mismatchLabelKeys"),
			limit("namespaces namespaceSelector", "cannot be combined"),
		),
		of[corev1.Toleration](
			support("key value effect tolerationSeconds"),
			reject("operator", "use Equal or Exists").unless("Equal", "Exists"),
		),
		of[corev1.TopologySpreadConstraint](
			support("topologyKey"),
			limit("maxSkew labelSelector matchLabelKeys", "each workload's pods are spread as evenly as possible"),
			ignore("whenUnsatisfiable", "spreading is a preference; for a requirement, use podAntiAffinity").unless("ScheduleAnyway"),
			ignore("minDomains", "pods are spread over the nodes that they can run on"),
			ignore("nodeAffinityPolicy nodeTaintsPolicy", "pods are spread over the nodes that they can run on").unless("Honor"),
		),
	}
}

func volumes() []section {
	return []section{
		of[corev1.Volume](
			support("name hostPath emptyDir secret configMap downwardAPI projected persistentVolumeClaim nfs image"),
			row{verdict: opaque, fields: "ephemeral", note: "works like an emptyDir"},
			reject("gitRepo", "clone the repository into an emptyDir in an init container"),
			reject("csi awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk glusterfs iscsi "+
				"photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume", "use a persistentVolumeClaim, nfs or hostPath"),
		),
		of[corev1.VolumeMount](
			support("name readOnly recursiveReadOnly mountPath subPath"),
			limit("mountPropagation", "works only for hostPath volumes"),
			limit("subPathExpr", "can use only variables with a literal value or a fieldRef"),
			reject("bindMountOptions", "remove them"),
		),
		of[corev1.HostPathVolumeSource](support("path"), limit("type", "the file type is not checked, and FileOrCreate creates no file")),
		of[corev1.EmptyDirVolumeSource](
			limit("sizeLimit", "enforced only if medium is Memory"),
			reject("medium", "use Memory or the node's disk").unless("Memory"),
			reject("mode", "the directory is writable by every user"),
		),
		of[corev1.SecretVolumeSource](support("secretName items defaultMode optional"), reject("defaultUser", useFSGroup)),
		of[corev1.ConfigMapVolumeSource](support("name items defaultMode optional"), reject("defaultUser", useFSGroup)),
		of[corev1.DownwardAPIVolumeSource](support("items defaultMode"), reject("defaultUser", useFSGroup)),
		of[corev1.ProjectedVolumeSource](support("sources defaultMode"), reject("defaultUser", useFSGroup)),
		of[corev1.VolumeProjection](
			support("secret configMap downwardAPI serviceAccountToken"),
			reject("clusterTrustBundle podCertificate", "use a ConfigMap or a Secret"),
		),
		of[corev1.SecretProjection](support("name items optional")),
		of[corev1.ConfigMapProjection](support("name items optional")),
		of[corev1.DownwardAPIProjection](support("items")),
		of[corev1.ServiceAccountTokenProjection](support("audience expirationSeconds path"), reject("user", useFSGroup)),
		of[corev1.KeyToPath](support("key path mode"), reject("user", useFSGroup)),
		of[corev1.DownwardAPIVolumeFile](support("path fieldRef resourceFieldRef mode"), reject("user", useFSGroup)),
		of[corev1.PersistentVolumeClaimVolumeSource](support("claimName readOnly")),
		of[corev1.NFSVolumeSource](support("server path readOnly")),
		of[corev1.ImageVolumeSource](support("reference"), limit("pullPolicy", "always behaves as IfNotPresent")),
	}
}
