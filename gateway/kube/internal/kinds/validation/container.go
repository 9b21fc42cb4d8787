package validation

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/sets"
	utilvalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func container(r *report, path *field.Path, c *corev1.Container, spec *corev1.PodSpec, volumeNames sets.Set[string]) {
	required(r, path.Child("name"), c.Name, dnsLabel)
	r.require(c.Image != "", path.Child("image"), "")
	oneOf(r, path.Child("terminationMessagePolicy"), c.TerminationMessagePolicy, corev1.TerminationMessageReadFile, corev1.TerminationMessageFallbackToLogsOnError)
	containerPorts(r, path.Child("ports"), c.Ports, spec.HostNetwork)
	environment(r, path, c)
	mounts(r, path.Child("volumeMounts"), c.VolumeMounts, volumeNames)
	oneOf(r, path.Child("imagePullPolicy"), c.ImagePullPolicy, corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever)
	optionalOneOf(r, path.Child("restartPolicy"), c.RestartPolicy, "Always", "Never", "OnFailure")
	resources(r, path.Child("resources"), c.Resources)
	containerSecurity(r, path.Child("securityContext"), c.SecurityContext)
	if c.Lifecycle != nil {
		hook(r, path.Child("lifecycle", "postStart"), c.Lifecycle.PostStart, *spec.TerminationGracePeriodSeconds)
		hook(r, path.Child("lifecycle", "preStop"), c.Lifecycle.PreStop, *spec.TerminationGracePeriodSeconds)
	}
	probe(r, path.Child("livenessProbe"), c.LivenessProbe, true)
	probe(r, path.Child("readinessProbe"), c.ReadinessProbe, false)
	probe(r, path.Child("startupProbe"), c.StartupProbe, true)
}

func containerPorts(r *report, list *field.Path, ports []corev1.ContainerPort, hostNetwork bool) {
	names := sets.New[string]()
	for i, port := range ports {
		path := list.Index(i)
		if port.Name != "" {
			optional(r, path.Child("name"), port.Name, utilvalidation.IsValidPortName)
			unique(r, names, path.Child("name"), port.Name)
		}
		if r.require(port.ContainerPort != 0, path.Child("containerPort"), "") {
			portNumber(r, path.Child("containerPort"), port.ContainerPort)
		}
		if port.HostPort != 0 {
			portNumber(r, path.Child("hostPort"), port.HostPort)
			invalidIf(r, hostNetwork && port.HostPort != port.ContainerPort, path.Child("hostPort"), port.HostPort,
				"must match `containerPort` when `hostNetwork` is true")
		}
		protocol(r, path.Child("protocol"), port.Protocol)
	}
}

func environment(r *report, path *field.Path, c *corev1.Container) {
	for i, env := range c.Env {
		at := path.Child("env").Index(i)
		required(r, at.Child("name"), env.Name, utilvalidation.IsRelaxedEnvVarName)
		if env.ValueFrom != nil {
			valueFrom(r, at.Child("valueFrom"), env.ValueFrom, env.Value != "")
		}
	}
	for i, from := range c.EnvFrom {
		at := path.Child("envFrom").Index(i)
		optional(r, at.Child("prefix"), from.Prefix, utilvalidation.IsRelaxedEnvVarName)
		if from.ConfigMapRef != nil {
			required(r, at.Child("configMapRef", "name"), from.ConfigMapRef.Name, dnsSubdomain)
		}
		if from.SecretRef != nil {
			required(r, at.Child("secretRef", "name"), from.SecretRef.Name, dnsSubdomain)
		}
		sources := len(members(&from))
		invalidIf(r, sources == 0, path.Child("envFrom"), "", "must specify one of: `configMapRef` or `secretRef`")
		invalidIf(r, sources > 1, path.Child("envFrom"), "", "may not have more than one field specified at a time")
	}
}

func valueFrom(r *report, path *field.Path, from *corev1.EnvVarSource, hasValue bool) {
	fieldRef(r, path.Child("fieldRef"), from.FieldRef, "metadata.name", "metadata.namespace", "metadata.uid",
		"spec.nodeName", "spec.serviceAccountName", "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs")
	resourceRef(r, path.Child("resourceFieldRef"), from.ResourceFieldRef)
	keyRef := func(at *field.Path, name, key string) {
		invalid(r, at.Child("name"), name, dnsSubdomain(name)...)
		required(r, at.Child("key"), key, utilvalidation.IsConfigMapKey)
	}
	if ref := from.ConfigMapKeyRef; ref != nil {
		keyRef(path.Child("configMapKeyRef"), ref.Name, ref.Key)
	}
	if ref := from.SecretKeyRef; ref != nil {
		keyRef(path.Child("secretKeyRef"), ref.Name, ref.Key)
	}
	switch sources := len(members(from)); {
	case sources == 0:
		invalid(r, path, "", "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef` or `secretKeyRef`")
	case hasValue:
		invalid(r, path, "", "may not be specified when `value` is not empty")
	case sources > 1:
		invalid(r, path, "", "may not have more than one field specified at a time")
	}
}

// fieldRef checks a downward API reference. A single label or annotation is allowed besides the given paths.
func fieldRef(r *report, path *field.Path, ref *corev1.ObjectFieldSelector, allowed ...string) {
	if ref == nil || !r.require(ref.FieldPath != "", path.Child("fieldPath"), "") {
		return
	}
	oneOf(r, path.Child("apiVersion"), ref.APIVersion, "v1")
	base, subscript, _ := strings.Cut(ref.FieldPath, "['")
	key, closed := strings.CutSuffix(subscript, "']")
	switch {
	case closed && base == "metadata.labels":
		invalid(r, path, key, content.IsLabelKey(key)...)
	case closed && base == "metadata.annotations":
		invalid(r, path, key, content.IsLabelKey(strings.ToLower(key))...)
	default:
		oneOf(r, path.Child("fieldPath"), ref.FieldPath, allowed...)
	}
}

func resourceRef(r *report, path *field.Path, ref *corev1.ResourceFieldSelector) {
	if ref == nil || !r.require(ref.Resource != "", path.Child("resource"), "") {
		return
	}
	if !strings.Contains(ref.Resource, "."+corev1.ResourceHugePagesPrefix) {
		oneOf(r, path.Child("resource"), ref.Resource,
			"limits.cpu", "limits.ephemeral-storage", "limits.memory", "requests.cpu", "requests.ephemeral-storage", "requests.memory")
	}
	divisors := []string{"1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"}
	if strings.HasSuffix(ref.Resource, ".cpu") {
		divisors = []string{"1m", "1"}
	}
	if divisor := ref.Divisor; !divisor.IsZero() {
		invalidIf(r, !slices.Contains(divisors, divisor.String()), path.Child("divisor"), divisor.String(), "must be one of "+strings.Join(divisors, ", "))
	}
}

func resources(r *report, path *field.Path, spec corev1.ResourceRequirements) {
	for _, name := range slices.Sorted(maps.Keys(spec.Limits)) {
		quantity(r, path.Child("limits"), name, spec.Limits[name])
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Requests)) {
		request := spec.Requests[name]
		quantity(r, path.Child("requests"), name, request)
		if limit, ok := spec.Limits[name]; ok && request.Cmp(limit) > 0 {
			invalid(r, path.Child("requests"), request.String(), fmt.Sprintf("must be less than or equal to %s limit of %s", name, &limit))
		}
	}
}

func quantity(r *report, list *field.Path, name corev1.ResourceName, amount resource.Quantity) {
	text := string(name)
	path := list.Key(text)
	invalid(r, path, text, content.IsLabelKey(text)...)
	standard := name == corev1.ResourceCPU || name == corev1.ResourceMemory || name == corev1.ResourceEphemeralStorage ||
		strings.HasPrefix(text, corev1.ResourceHugePagesPrefix)
	if !standard && !strings.Contains(text, "/") {
		invalid(r, path, text, "must be a standard resource type or fully qualified", "must be a standard resource for containers")
	}
	invalidIf(r, amount.Sign() < 0, path, amount.String(), "must be greater than or equal to 0")
}

// probe checks a probe. restarts is set for the probes whose failure restarts the container.
func probe(r *report, path *field.Path, p *corev1.Probe, restarts bool) {
	if p == nil {
		return
	}
	exactlyOne(r, path, &p.ProbeHandler, "handler")
	actions(r, path, p.Exec, p.HTTPGet, p.TCPSocket)
	if p.GRPC != nil {
		portNumber(r, path.Child("grpc", "port"), p.GRPC.Port)
	}
	nonNegative(r, path.Child("initialDelaySeconds"), &p.InitialDelaySeconds)
	nonNegative(r, path.Child("timeoutSeconds"), &p.TimeoutSeconds)
	nonNegative(r, path.Child("periodSeconds"), &p.PeriodSeconds)
	nonNegative(r, path.Child("successThreshold"), &p.SuccessThreshold)
	nonNegative(r, path.Child("failureThreshold"), &p.FailureThreshold)
	invalidIf(r, restarts && p.SuccessThreshold != 1, path.Child("successThreshold"), p.SuccessThreshold, "must be 1")
	if grace := p.TerminationGracePeriodSeconds; grace != nil {
		invalidIf(r, *grace <= 0, path.Child("terminationGracePeriodSeconds"), *grace, "must be greater than 0")
		invalidIf(r, !restarts, path.Child("terminationGracePeriodSeconds"), *grace, "must not be set for readinessProbes")
	}
}

func hook(r *report, path *field.Path, handler *corev1.LifecycleHandler, graceSeconds int64) {
	if handler == nil {
		return
	}
	exactlyOne(r, path, handler, "handler")
	actions(r, path, handler.Exec, handler.HTTPGet, handler.TCPSocket)
	if sleep := handler.Sleep; sleep != nil {
		invalidIf(r, sleep.Seconds < 0 || sleep.Seconds > graceSeconds, path.Child("sleep"), sleep.Seconds,
			fmt.Sprintf("must be non-negative and less than terminationGracePeriodSeconds (%d)", graceSeconds))
	}
}

func actions(r *report, path *field.Path, exec *corev1.ExecAction, get *corev1.HTTPGetAction, tcp *corev1.TCPSocketAction) {
	if exec != nil {
		r.require(len(exec.Command) > 0, path.Child("exec", "command"), "")
	}
	if get != nil {
		portNumberOrName(r, path.Child("httpGet", "port"), get.Port)
		oneOf(r, path.Child("httpGet", "scheme"), get.Scheme, corev1.URISchemeHTTP, corev1.URISchemeHTTPS)
		for _, header := range get.HTTPHeaders {
			invalid(r, path.Child("httpGet", "httpHeaders"), header.Name, utilvalidation.IsHTTPHeaderName(header.Name)...)
		}
	}
	if tcp != nil {
		portNumberOrName(r, path.Child("tcpSocket", "port"), tcp.Port)
	}
}
