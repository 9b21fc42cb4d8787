package engine

import (
	"cmp"
	"errors"
	"net/netip"
	"runtime"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Short names of the network modes.
const (
	ownNetwork       = standalonepb.Spec_NETWORK_MODE_UNSPECIFIED
	hostNetwork      = standalonepb.Spec_NETWORK_MODE_HOST
	noNetwork        = standalonepb.Spec_NETWORK_MODE_NONE
	containerNetwork = standalonepb.Spec_NETWORK_MODE_CONTAINER
)

const (
	// maxHostname is the kernel's limit for a hostname and a domain name.
	maxHostname = 64
	// minMemory is Docker's lowest memory limit.
	minMemory = 6 << 20
	// The kernel's range of a CFS period, and its lowest quota, in microseconds.
	minCFS, maxCFSPeriod = 1000, 1_000_000
)

// validate rejects a spec that could never run.
func validate(s *standalonepb.Spec) error {
	t := s.GetTask()
	if len(t.GetContainers()) != 1 {
		return invalid("the spec has %d containers: it needs exactly one", len(t.GetContainers()))
	}
	main := pod.Main(t)
	switch {
	case main.GetImage() == "":
		return invalid("the container has no image")
	case t.GetRestart() != nil || t.GetPlacement() != nil || len(t.GetNetworks()) > 0 || main.GetReadiness() != nil || main.GetDrainTimeout() != nil:
		return invalid("a task's restart policy, placement, networks, readiness check and drain timeout do not apply to a standalone container")
	case t.GetUserns() || len(main.GetFiles()) > 0 || len(t.GetReservations().GetGeneric()) > 0 ||
		slices.ContainsFunc(main.GetMounts(), func(m *clusterpb.Mount) bool { return m.GetPod() != nil }):
		return invalid("user namespaces, secrets, configs, generic resources and pod volumes are available only to services")
	case hasPodSettings(t):
		return invalid("the settings of Kubernetes pods, such as startup checks and hooks, are available only to services")
	}
	for _, entry := range main.GetEnv() {
		if entry == "" || entry[0] == '=' {
			return invalid("invalid environment variable: %s", text.Quote(entry))
		}
	}
	for _, name := range []string{t.GetHostname(), s.GetDomainName()} {
		if len(name) > maxHostname || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' }) {
			return invalid("hostname or domain name %s: use at most %d bytes without spaces", text.Quote(name), maxHostname)
		}
	}
	return cmp.Or(validateRestart(s), validateLimits(s), validateSharing(s), validatePorts(s), reword(spec.ValidateService(asService(s))))
}

// hasPodSettings reports whether a spec has settings that only the controller of a task implements.
func hasPodSettings(t *clusterpb.TaskSpec) bool {
	c := pod.Main(t)
	return len(t.GetLabels())+len(t.GetNamedPorts()) > 0 || t.GetSubdomain() != "" || t.FsGroup != nil ||
		c.GetExpand() || c.GetNonRoot() || c.GetPull() != clusterpb.ContainerSpec_PULL_UNSPECIFIED ||
		c.GetStartup() != nil || c.GetPostStart() != nil || c.GetPreStop() != nil || c.GetHealth().GetAssumeHealthy()
}

// asService converts a spec to a service spec for validation. The result has only the settings that follow the same
// rules for containers and tasks.
func asService(s *standalonepb.Spec) *clusterpb.ServiceSpec {
	t := taskSpec(s, pod.Main(s.GetTask()).GetMounts())
	main := pod.Main(t)
	// Skip the fields for which Docker accepts more than a service does: image IDs, unset variables, any label, an
	// unlimited grace period, and "{{" as text.
	main.Image, main.Env, main.Labels, main.StopGracePeriod = "image", nil, nil, nil
	for _, m := range main.GetMounts() {
		if v := m.GetVolume().GetVolume(); v != nil {
			v.Labels = nil
		}
	}
	if t.GetHostname() != "" {
		t.Hostname = "hostname"
	}
	t.Hosts = replaceHostGateway(t.GetHosts(), netip.IPv4Unspecified())
	if t.GetLimits().GetMemoryBytes() == 0 && t.GetLimits().GetOomKillDisable() {
		// Exclude this setting from validation, because Docker accepts it without a memory limit and only warns.
		t.Limits.OomKillDisable = false
	}
	return &clusterpb.ServiceSpec{Name: "container", Task: t, Mode: &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{}}}
}

// taskSpec returns a copy of a spec's task with the given mounts. It converts the network mode to the equivalent
// network attachment of a task.
func taskSpec(s *standalonepb.Spec, mounts []*clusterpb.Mount) *clusterpb.TaskSpec {
	t := proto.CloneOf(s.GetTask())
	main := pod.Main(t)
	main.Mounts = nil
	for _, m := range mounts {
		main.Mounts = append(main.Mounts, proto.CloneOf(m))
	}
	if s.GetNetworkMode() == hostNetwork {
		t.Networks = []*clusterpb.AttachmentSpec{{Network: network.Host}}
	}
	if s.GetNetworkMode() == noNetwork {
		t.Networks = []*clusterpb.AttachmentSpec{{Network: network.None}}
	}
	if t.GetIpc() == clusterpb.NamespaceMode_NAMESPACE_MODE_HOST || t.GetIpc() == clusterpb.NamespaceMode_NAMESPACE_MODE_NONE {
		t.ShmBytes = 0 // as in Docker, the size applies only to a container's own /dev/shm
	}
	return t
}

func validateRestart(s *standalonepb.Spec) error {
	switch r := s.GetRestart(); {
	case r.GetMaxAttempts() > 0 && r.GetCondition() != standalonepb.RestartPolicy_CONDITION_ON_FAILURE:
		return invalid("invalid restart policy: maximum retry count can only be used with 'on-failure'")
	case s.GetAutoRemove() && r.GetCondition() != standalonepb.RestartPolicy_CONDITION_UNSPECIFIED:
		return invalid("a container cannot have both AutoRemove and a restart policy")
	}
	return nil
}

func validateLimits(s *standalonepb.Spec) error {
	limits, r := s.GetTask().GetLimits(), s.GetRuntime()
	memory, period, quota := limits.GetMemoryBytes(), r.GetCpuPeriod(), r.GetCpuQuota()
	switch {
	case memory != 0 && memory < minMemory:
		return invalid("Minimum memory limit allowed is 6MB")
	case memory != 0 && memory < s.GetTask().GetReservations().GetMemoryBytes():
		return invalid("the memory limit is less than the memory reservation")
	case limits.GetNanoCpus() > int64(runtime.NumCPU())*1e9:
		return invalid("range of CPUs is from 0.01 to %[1]d.00, as there are only %[1]d CPUs available", runtime.NumCPU())
	case limits.GetNanoCpus() > 0 && (period > 0 || quota > 0):
		return invalid("conflicting options: a CPU limit cannot be combined with a CPU period or quota")
	case period != 0 && (period < minCFS || period > maxCFSPeriod):
		return invalid("CPU period %d: use %d to %d microseconds", period, minCFS, maxCFSPeriod)
	case quota > 0 && quota < minCFS:
		return invalid("CPU quota %d: use at least %d microseconds, or -1 for no limit", quota, minCFS)
	case r.GetCpuRealtimePeriod() > 0 && r.GetCpuRealtimeRuntime() > r.GetCpuRealtimePeriod():
		return invalid("the CPU real-time runtime is longer than its period")
	}
	return text.CheckLine("cgroup parent", r.GetCgroupParent())
}

// validateSharing rejects the settings that conflict with sharing the namespaces of the host or of another container.
func validateSharing(s *standalonepb.Spec) error {
	t, joins := s.GetTask(), s.GetNetworkMode() == containerNetwork
	isPrivate := func(m clusterpb.NamespaceMode) bool { return m <= clusterpb.NamespaceMode_NAMESPACE_MODE_PRIVATE }
	switch {
	case joins != (s.GetNetworkContainer() != ""):
		return invalid("invalid network mode: use container:NAME or container:ID")
	case s.GetNetworkMode() != ownNetwork && len(s.GetEndpoints()) > 0:
		return errNoEndpoints(s)
	case joins && (t.GetHostname() != "" || len(t.GetHosts()) > 0 || len(t.GetDns().GetServers()) > 0):
		return invalid("conflicting options: hostname, extra hosts or dns and the container type network mode")
	case joins && (len(s.GetPorts()) > 0 || s.GetPublishAll()):
		return invalid("conflicting options: port publishing and the container type network mode")
	case s.GetPidContainer() != "" && !isPrivate(t.GetPid()), s.GetIpcContainer() != "" && !isPrivate(t.GetIpc()):
		return invalid("conflicting options: a PID or IPC namespace cannot both be shared with another container and have a mode other than private")
	}
	return nil
}

func errNoEndpoints(s *standalonepb.Spec) error {
	if s.GetNetworkMode() == noNetwork {
		return invalid("container cannot be connected to multiple networks with one of the networks in private (none) mode")
	}
	return invalid("container sharing network namespace with another container or host cannot be connected to any other network")
}

func validatePorts(s *standalonepb.Spec) error {
	for _, p := range s.GetPorts() {
		_, errIP := netip.ParseAddr(cmp.Or(p.GetHostIp(), "::"))
		switch last := cmp.Or(p.GetPublishedEnd(), p.GetPublished()); {
		case !isProtocol(p.GetProtocol()):
			return invalid("port protocol %s: use tcp, udp or sctp", text.Quote(p.GetProtocol()))
		case p.GetTarget() < 1 || p.GetTarget() > port.Max || last > port.Max || last < p.GetPublished():
			return invalid("invalid port specification %d:%d: use ports from 1 to %d", last, p.GetTarget(), port.Max)
		case errIP != nil:
			return invalid("host address %s of port %d: use an IP address", text.Quote(p.GetHostIp()), p.GetTarget())
		}
	}
	return nil
}

func isProtocol(name string) bool { return name == "tcp" || name == "udp" || name == "sctp" }

// reword adapts an error message for a standalone container. The error comes from code that is shared with tasks, so
// its message refers to a service.
func reword(err error) error {
	if err == nil {
		return nil
	}
	words := strings.NewReplacer("the service ", "the container ", "a service ", "a container ", "the task", "the container", "a task ", "a container ")
	parts := strings.Split(err.Error(), `"`)
	for i := 0; i < len(parts); i += 2 { // skip the quoted parts, which are user input
		parts[i] = words.Replace(parts[i])
	}
	return &rewordedError{text: strings.Join(parts, `"`), err: err}
}

// withKind returns an error with the message of err, and with another kind.
func withKind(err, kind error) error {
	message := err.Error()
	for cause := errors.Unwrap(err); cause != nil; cause = errors.Unwrap(cause) {
		if errors.Unwrap(cause) == nil {
			message = strings.TrimSuffix(message, ": "+cause.Error())
		}
	}
	return &rewordedError{text: message + ": " + kind.Error(), err: kind}
}

// rewordedError wraps err with another message.
type rewordedError struct {
	text string
	err  error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }
