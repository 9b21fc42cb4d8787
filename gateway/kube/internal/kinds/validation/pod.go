package validation

import (
	"fmt"
	"math"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/sets"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const maxNameservers, maxSearchDomains = 3, 32

// pod checks a Pod. A pod template gets only the checks of podSpec.
func pod(r *report, path *field.Path, spec *corev1.PodSpec) {
	podSpec(r, path, spec)
	for i, c := range spec.Containers {
		invalidIf(r, c.Image != strings.TrimSpace(c.Image), path.Child("containers").Index(i).Child("image"), c.Image,
			"must not have leading or trailing whitespace")
	}
}

func podSpec(r *report, path *field.Path, spec *corev1.PodSpec) {
	volumeNames := volumes(r, path.Child("volumes"), spec.Volumes)
	containers(r, path, spec, volumeNames)
	r.forbidIf(len(spec.EphemeralContainers) > 0, path.Child("ephemeralContainers"), "cannot be set on create")
	oneOf(r, path.Child("restartPolicy"), spec.RestartPolicy, corev1.RestartPolicyAlways, corev1.RestartPolicyOnFailure, corev1.RestartPolicyNever)
	r.add(metavalidation.ValidateLabels(spec.NodeSelector, path.Child("nodeSelector"))...)
	podSecurity(r, path.Child("securityContext"), spec.SecurityContext)
	invalidIf(r, spec.HostPID && isTrue(spec.ShareProcessNamespace), path.Child("shareProcessNamespace"), true,
		"ShareProcessNamespace and HostPID cannot both be enabled")
	placement(r, path, spec)
	podDNS(r, path, spec)
	optional(r, path.Child("serviceAccountName"), spec.ServiceAccountName, dnsSubdomain)
	optional(r, path.Child("nodeName"), spec.NodeName, dnsSubdomain)
	optional(r, path.Child("priorityClassName"), spec.PriorityClassName, dnsSubdomain)
	if seconds := spec.ActiveDeadlineSeconds; seconds != nil {
		invalidIf(r, *seconds < 1 || *seconds > math.MaxInt32, path.Child("activeDeadlineSeconds"), *seconds, utilvalidation.InclusiveRangeError(1, math.MaxInt32))
	}
	optional(r, path.Child("hostname"), spec.Hostname, dnsLabel)
	optional(r, path.Child("subdomain"), spec.Subdomain, dnsLabel)
	for i := range spec.Tolerations {
		toleration(r, path.Child("tolerations").Index(i), &spec.Tolerations[i])
	}
}

func containers(r *report, path *field.Path, spec *corev1.PodSpec, volumeNames sets.Set[string]) {
	r.require(len(spec.Containers) > 0, path.Child("containers"), "")
	names, hostPorts := sets.New[string](), sets.New[string]()
	for i := range spec.Containers {
		c, at := &spec.Containers[i], path.Child("containers").Index(i)
		container(r, at, c, spec, volumeNames)
		unique(r, names, at.Child("name"), c.Name)
		for j, port := range c.Ports {
			if port.HostPort != 0 {
				unique(r, hostPorts, at.Child("ports").Index(j).Child("hostPort"), fmt.Sprintf("%s/%s/%d", port.HostIP, port.Protocol, port.HostPort))
			}
		}
	}
	for i := range spec.InitContainers {
		c, at := &spec.InitContainers[i], path.Child("initContainers").Index(i)
		container(r, at, c, spec, volumeNames)
		unique(r, names, at.Child("name"), c.Name)
		if c.RestartPolicy == nil || *c.RestartPolicy != corev1.ContainerRestartPolicyAlways {
			const onlySidecars = "may not be set for init containers without restartPolicy=Always"
			r.forbidIf(c.Lifecycle != nil, at.Child("lifecycle"), onlySidecars)
			r.forbidIf(c.LivenessProbe != nil, at.Child("livenessProbe"), onlySidecars)
			r.forbidIf(c.ReadinessProbe != nil, at.Child("readinessProbe"), onlySidecars)
			r.forbidIf(c.StartupProbe != nil, at.Child("startupProbe"), onlySidecars)
		}
	}
}

func podDNS(r *report, path *field.Path, spec *corev1.PodSpec) {
	oneOf(r, path.Child("dnsPolicy"), spec.DNSPolicy, corev1.DNSClusterFirstWithHostNet, corev1.DNSClusterFirst, corev1.DNSDefault, corev1.DNSNone)
	for i, alias := range spec.HostAliases {
		at := path.Child("hostAliases").Index(i)
		r.add(utilvalidation.IsValidIPForLegacyField(at.Child("ip"), alias.IP, false, nil)...)
		for j, name := range alias.Hostnames {
			invalid(r, at.Child("hostnames").Index(j), name, dnsSubdomain(name)...)
		}
	}
	config, at := spec.DNSConfig, path.Child("dnsConfig")
	if spec.DNSPolicy == corev1.DNSNone && r.require(config != nil, at, "must provide `dnsConfig` when `dnsPolicy` is None") {
		r.require(len(config.Nameservers) > 0, at.Child("nameservers"), "must provide at least one DNS nameserver when `dnsPolicy` is None")
	}
	if config == nil {
		return
	}
	invalidIf(r, len(config.Nameservers) > maxNameservers, at.Child("nameservers"), config.Nameservers,
		fmt.Sprintf("must not have more than %d nameservers", maxNameservers))
	for i, server := range config.Nameservers {
		r.add(utilvalidation.IsValidIPForLegacyField(at.Child("nameservers").Index(i), server, false, nil)...)
	}
	invalidIf(r, len(config.Searches) > maxSearchDomains, at.Child("searches"), config.Searches,
		fmt.Sprintf("must not have more than %d search paths", maxSearchDomains))
	for i, domain := range config.Searches {
		optional(r, at.Child("searches").Index(i), strings.TrimSuffix(domain, "."), utilvalidation.IsDNS1123SubdomainWithUnderscore)
	}
	for i, option := range config.Options {
		r.require(option.Name != "", at.Child("options").Index(i), "must not be empty")
	}
}

func podSecurity(r *report, path *field.Path, security *corev1.PodSecurityContext) {
	linuxID(r, path.Child("fsGroup"), security.FSGroup)
	linuxID(r, path.Child("runAsUser"), security.RunAsUser)
	linuxID(r, path.Child("runAsGroup"), security.RunAsGroup)
	for i := range security.SupplementalGroups {
		linuxID(r, path.Child("supplementalGroups").Index(i), &security.SupplementalGroups[i])
	}
	names := sets.New[string]()
	for i, sysctl := range security.Sysctls {
		at := path.Child("sysctls").Index(i).Child("name")
		r.require(sysctl.Name != "", at, "")
		unique(r, names, at, sysctl.Name)
	}
	optionalOneOf(r, path.Child("fsGroupChangePolicy"), security.FSGroupChangePolicy, corev1.FSGroupChangeAlways, corev1.FSGroupChangeOnRootMismatch)
	profiles(r, path, security.SeccompProfile, security.AppArmorProfile)
}

func containerSecurity(r *report, path *field.Path, security *corev1.SecurityContext) {
	if security == nil {
		return
	}
	linuxID(r, path.Child("runAsUser"), security.RunAsUser)
	linuxID(r, path.Child("runAsGroup"), security.RunAsGroup)
	optionalOneOf(r, path.Child("procMount"), security.ProcMount, corev1.DefaultProcMount, corev1.UnmaskedProcMount)
	profiles(r, path, security.SeccompProfile, security.AppArmorProfile)
	escalation := security.AllowPrivilegeEscalation
	invalidIf(r, escalation != nil && !*escalation && isTrue(security.Privileged), path, security,
		"cannot set `allowPrivilegeEscalation` to false and `privileged` to true")
}

func profiles(r *report, path *field.Path, seccomp *corev1.SeccompProfile, appArmor *corev1.AppArmorProfile) {
	check := func(at *field.Path, kind string, localhost *string) {
		oneOf(r, at.Child("type"), kind, "Localhost", "RuntimeDefault", "Unconfined")
		r.require(kind != "Localhost" || localhost != nil, at.Child("localhostProfile"), "must be set when the type is Localhost")
		invalidIf(r, kind != "Localhost" && localhost != nil, at.Child("localhostProfile"), localhost, "can only be set when the type is Localhost")
	}
	if seccomp != nil {
		check(path.Child("seccompProfile"), string(seccomp.Type), seccomp.LocalhostProfile)
	}
	if appArmor != nil {
		check(path.Child("appArmorProfile"), string(appArmor.Type), appArmor.LocalhostProfile)
	}
}

// linuxID checks a user ID or a group ID. Both have the same range.
func linuxID(r *report, path *field.Path, id *int64) {
	if id != nil {
		invalid(r, path, *id, utilvalidation.IsValidUserID(*id)...)
	}
}
