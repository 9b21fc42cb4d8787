package engine

import (
	"cmp"
	"net/netip"
	"runtime"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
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
	// maxEcho limits the length of an invalid value in an error, in bytes.
	maxEcho = 256
	// minMemory is Docker's lowest memory limit.
	minMemory = 6 << 20
	// The kernel's range of a CFS period, and its lowest quota, in microseconds.
	minCFS, maxCFSPeriod = 1000, 1_000_000
)

// validate rejects a spec that could never run. It is the only validator of a spec, also for the Engine API, so it uses
// Docker's messages: clients match on them.
func validate(s *standalonepb.Spec) error {
	t := s.GetTask()
	if len(t.GetContainers()) != 1 {
		return errtext.Invalidf("the spec has %d containers: it needs exactly one", len(t.GetContainers()))
	}
	main := pod.Main(t)
	if main.GetImage() == "" {
		return errtext.Invalidf("the container has no image")
	}
	if err := validateFields(t); err != nil {
		return err
	}
	for _, entry := range main.GetEnv() {
		if entry == "" || entry[0] == '=' {
			return errtext.Invalidf("invalid environment variable: %s", text.Clean(entry, maxEcho))
		}
	}
	for _, name := range []string{t.GetHostname(), s.GetDomainName()} {
		if len(name) > maxHostname || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' }) {
			return errtext.Invalidf("hostname or domain name %s: use at most %d bytes without spaces", text.Quote(name), maxHostname)
		}
	}
	return cmp.Or(validateRestart(s), validateLimits(s), validateSharing(s), validatePorts(s), spec.ValidateService(asService(s)))
}

// asService converts a spec to a service spec for validation. The result has only the settings that follow the same
// rules for containers and tasks.
func asService(s *standalonepb.Spec) *clusterpb.ServiceSpec {
	t := taskSpec(s, pod.Main(s.GetTask()).GetMounts())
	main := pod.Main(t)
	// Skip the fields for which Docker accepts more than a service does: image IDs, unset variables, any label, an
	// unlimited grace period, and "{{" as text.
	main.Image, main.Env, main.Labels, main.StopGracePeriod = "image", nil, snapshothook.Select(main.GetLabels()), nil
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
		return errtext.Invalidf("invalid restart policy: maximum retry count can only be used with 'on-failure'")
	case s.GetAutoRemove() && r.GetCondition() != standalonepb.RestartPolicy_CONDITION_UNSPECIFIED:
		return errtext.Invalidf("can't create 'AutoRemove' container with restart policy")
	}
	return nil
}

func validateLimits(s *standalonepb.Spec) error {
	limits, r := s.GetTask().GetLimits(), s.GetRuntime()
	memory, period, quota := limits.GetMemoryBytes(), r.GetCpuPeriod(), r.GetCpuQuota()
	switch {
	case memory != 0 && memory < minMemory:
		return errtext.Invalidf("Minimum memory limit allowed is 6MB")
	case memory != 0 && memory < s.GetTask().GetReservations().GetMemoryBytes():
		return errtext.Invalidf("Minimum memory limit can not be less than memory reservation limit")
	case limits.GetNanoCpus() > int64(runtime.NumCPU())*1e9:
		return errtext.Invalidf("range of CPUs is from 0.01 to %[1]d.00, as there are only %[1]d CPUs available", runtime.NumCPU())
	case limits.GetNanoCpus() > 0 && period > 0:
		return errtext.Invalidf("Conflicting options: Nano CPUs and CPU Period cannot both be set")
	case limits.GetNanoCpus() > 0 && quota > 0:
		return errtext.Invalidf("Conflicting options: Nano CPUs and CPU Quota cannot both be set")
	case period != 0 && (period < minCFS || period > maxCFSPeriod):
		return errtext.Invalidf("CPU cfs period can not be less than 1ms (i.e. %d) or larger than 1s (i.e. %d)", minCFS, maxCFSPeriod)
	case quota > 0 && quota < minCFS:
		return errtext.Invalidf("CPU cfs quota can not be less than 1ms (i.e. %d)", minCFS)
	case r.GetCpuRealtimePeriod() != 0 && r.GetCpuRealtimeRuntime() > r.GetCpuRealtimePeriod():
		return errtext.Invalidf("cpu real-time runtime cannot be higher than cpu real-time period")
	}
	return text.CheckLine("cgroup parent", r.GetCgroupParent())
}

// validateSharing rejects the settings that conflict with sharing the namespaces of the host or of another container.
func validateSharing(s *standalonepb.Spec) error {
	t, joins := s.GetTask(), s.GetNetworkMode() == containerNetwork
	isPrivate := func(m clusterpb.NamespaceMode) bool { return m <= clusterpb.NamespaceMode_NAMESPACE_MODE_PRIVATE }
	switch {
	case joins != (s.GetNetworkContainer() != ""):
		return errtext.Invalidf("invalid network mode: invalid container format container:<name|id>")
	case s.GetNetworkMode() != ownNetwork && len(s.GetEndpoints()) > 0:
		return errNoEndpoints(s)
	case joins && t.GetHostname() != "":
		return errtext.Invalidf("conflicting options: hostname and the network mode")
	case joins && len(t.GetDns().GetServers()) > 0:
		return errtext.Invalidf("conflicting options: dns and the network mode")
	case joins && len(t.GetHosts()) > 0:
		return errtext.Invalidf("conflicting options: custom host-to-IP mapping and the network mode")
	case joins && (len(s.GetPorts()) > 0 || s.GetPublishAll()):
		return errtext.Invalidf("conflicting options: port publishing and the container type network mode")
	case t.GetUts() == clusterpb.NamespaceMode_NAMESPACE_MODE_HOST && t.GetHostname() != "":
		return errtext.Invalidf("conflicting options: hostname and the UTS mode")
	case s.GetPidContainer() != "" && !isPrivate(t.GetPid()), s.GetIpcContainer() != "" && !isPrivate(t.GetIpc()):
		return errtext.Invalidf("conflicting options: a PID or IPC namespace cannot both be shared with another container and have a mode other than private")
	}
	return nil
}

func errNoEndpoints(s *standalonepb.Spec) error {
	if s.GetNetworkMode() == noNetwork {
		return errtext.Invalidf("container cannot be connected to multiple networks with one of the networks in private (none) mode")
	}
	return errtext.Invalidf("container sharing network namespace with another container or host cannot be connected to any other network")
}

func validatePorts(s *standalonepb.Spec) error {
	for _, p := range s.GetPorts() {
		_, errIP := netip.ParseAddr(cmp.Or(p.GetHostIp(), "::"))
		switch last := cmp.Or(p.GetPublishedEnd(), p.GetPublished()); {
		case !isProtocol(p.GetProtocol()):
			return errtext.Invalidf("port protocol %s: use tcp, udp or sctp", text.Quote(p.GetProtocol()))
		case p.GetTarget() < 1 || p.GetTarget() > port.Max || last > port.Max || last < p.GetPublished():
			return errtext.Invalidf("invalid port specification %d:%d: use ports from 1 to %d", last, p.GetTarget(), port.Max)
		case errIP != nil:
			return errtext.Invalidf("host address %s of port %d: use an IP address", text.Quote(p.GetHostIp()), p.GetTarget())
		}
	}
	return nil
}

func isProtocol(name string) bool { return name == "tcp" || name == "udp" || name == "sctp" }
