package podspec

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/gateway/kube/internal/translate/verdict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// probeBuilder translates a container's probes and lifecycle hooks.
type probeBuilder struct{ report *verdict.Report }

func (b probeBuilder) addProbes(out *clusterpb.ContainerSpec, c *corev1.Container, path *field.Path) {
	out.Health = &clusterpb.HealthCheck{Test: []string{"NONE"}} // Kubernetes ignores an image's HEALTHCHECK
	if p := c.LivenessProbe; p != nil {
		out.Health = b.probe(p, c, path.Child("livenessProbe"))
		out.Health.AssumeHealthy = true
	}
	if p := c.ReadinessProbe; p != nil {
		out.Readiness = b.probe(p, c, path.Child("readinessProbe"))
		out.Readiness.Successes = uint32(p.SuccessThreshold)
	}
	if p := c.StartupProbe; p != nil {
		out.Startup = b.probe(p, c, path.Child("startupProbe"))
	}
	hooks := cmp.Or(c.Lifecycle, &corev1.Lifecycle{})
	if hooks.PostStart != nil {
		out.PostStart = b.hook(hooks.PostStart, c, path.Child("lifecycle", "postStart"))
	}
	if hooks.PreStop != nil {
		out.PreStop = b.hook(hooks.PreStop, c, path.Child("lifecycle", "preStop"))
	}
	if hooks.StopSignal != nil {
		out.StopSignal = string(*hooks.StopSignal)
	}
}

func (b probeBuilder) probe(p *corev1.Probe, c *corev1.Container, path *field.Path) *clusterpb.HealthCheck {
	h := b.action(p.ProbeHandler, c, path)
	// The kubelet expands a probe's command with the literal values of the container's variables.
	for i := 1; i < len(h.GetTest()); i++ {
		h.Test[i] = expand(h.GetTest()[i], func(name string) (string, bool) {
			for _, e := range slices.Backward(c.Env) {
				if e.Name == name {
					return e.Value, true
				}
			}
			return "", false
		})
	}
	h.InitialDelay, h.Interval, h.Timeout = Seconds(p.InitialDelaySeconds), Seconds(p.PeriodSeconds), Seconds(p.TimeoutSeconds)
	h.Retries = uint32(p.FailureThreshold)
	return h
}

func (b probeBuilder) hook(h *corev1.LifecycleHandler, c *corev1.Container, path *field.Path) *clusterpb.Hook {
	if h.Sleep != nil {
		return &clusterpb.Hook{Sleep: Seconds(h.Sleep.Seconds)}
	}
	return &clusterpb.Hook{Action: b.action(corev1.ProbeHandler{Exec: h.Exec, HTTPGet: h.HTTPGet, TCPSocket: h.TCPSocket}, c, path)}
}

func (b probeBuilder) action(h corev1.ProbeHandler, c *corev1.Container, path *field.Path) *clusterpb.HealthCheck {
	out := &clusterpb.HealthCheck{}
	switch {
	case h.Exec != nil:
		out.Test = append([]string{"CMD"}, h.Exec.Command...)
	case h.HTTPGet != nil:
		number := b.port(h.HTTPGet.Port, c, path.Child("httpGet", "port"))
		out.Http = strconv.Itoa(int(number)) + "/" + strings.ReplaceAll(strings.TrimPrefix(h.HTTPGet.Path, "/"), " ", "%20")
		out.Host = b.host(h.HTTPGet.Host, path.Child("httpGet", "host"))
		out.Https = h.HTTPGet.Scheme == corev1.URISchemeHTTPS
		for _, header := range h.HTTPGet.HTTPHeaders {
			out.Headers = append(out.Headers, header.Name+": "+header.Value)
		}
	case h.TCPSocket != nil:
		out.Host = b.host(h.TCPSocket.Host, path.Child("tcpSocket", "host"))
		out.Tcp = uint32(b.port(h.TCPSocket.Port, c, path.Child("tcpSocket", "port")))
	case h.GRPC != nil:
		out.Grpc = strconv.Itoa(int(h.GRPC.Port))
		if service := h.GRPC.Service; service != nil && *service != "" {
			out.Grpc += "/" + *service
		}
	}
	return out
}

// host returns the address that replaces the pod's, or "".
func (b probeBuilder) host(host string, path *field.Path) string {
	if isOwnHost(host) {
		return ""
	}
	if net.ParseIP(host) == nil {
		b.report.Reject(path, "not supported: use an IP address, or a Host header")
	}
	return host
}

func (b probeBuilder) port(p intstr.IntOrString, c *corev1.Container, path *field.Path) int32 {
	if p.Type == intstr.Int {
		return p.IntVal
	}
	for _, declared := range c.Ports {
		if declared.Name == p.StrVal {
			return declared.ContainerPort
		}
	}
	b.report.Reject(path, "container %s has no port named %q: add it to ports, or use a number", c.Name, p.StrVal)
	return 0
}

// isOwnHost reports whether a probe's host means the pod. Manifests use localhost for a pod with hostNetwork.
func isOwnHost(host string) bool { return host == "" || host == "localhost" || host == "127.0.0.1" }

// ProbesOtherHost reports whether a probe or hook of the container names a host other than the pod.
func ProbesOtherHost(c corev1.Container) bool {
	other := func(get *corev1.HTTPGetAction, tcp *corev1.TCPSocketAction) bool {
		return get != nil && !isOwnHost(get.Host) || tcp != nil && !isOwnHost(tcp.Host)
	}
	probe := func(p *corev1.Probe) bool { return p != nil && other(p.HTTPGet, p.TCPSocket) }
	hook := func(h *corev1.LifecycleHandler) bool { return h != nil && other(h.HTTPGet, h.TCPSocket) }
	hooks := cmp.Or(c.Lifecycle, &corev1.Lifecycle{})
	return probe(c.LivenessProbe) || probe(c.ReadinessProbe) || probe(c.StartupProbe) || hook(hooks.PostStart) || hook(hooks.PreStop)
}
