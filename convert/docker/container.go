package docker

import (
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// ContainerSpec describes a container. It never contains a registry credential. DrainTimeout is how
// long open connections may continue before the stop signal.
type ContainerSpec struct {
	swarm.ContainerSpec
	Confinement
	DrainTimeout *time.Duration
	Healthcheck  *Healthcheck      `json:",omitempty"`
	Readiness    *Healthcheck      `json:",omitempty"`
	Startup      *Healthcheck      `json:",omitempty"`
	PostStart    []HookCommand     `json:",omitempty"`
	PreStop      []HookCommand     `json:",omitempty"`
	Secrets      []SecretReference `json:",omitempty"`
	Configs      []ConfigReference `json:",omitempty"`
}

// Confinement holds a container's privileges and isolation settings, with the field names of Docker
// containers.
type Confinement struct {
	Privileged        bool                      `json:",omitempty"`
	SecurityOpt       []SecurityOpt             `json:",omitempty"`
	Devices           []container.DeviceMapping `json:",omitempty"`
	DeviceCgroupRules []string                  `json:",omitempty"`
	PidMode           string                    `json:",omitempty"`
	IpcMode           string                    `json:",omitempty"`
	UTSMode           string                    `json:",omitempty"`
	CgroupnsMode      string                    `json:",omitempty"`
	UsernsMode        string                    `json:",omitempty"`
	ShmSize           int64                     `json:",omitempty"`
}

// SecurityOpt entries are KEY[=VALUE]. For seccomp the value may be an entire profile.
type SecurityOpt string

// Healthcheck is a probe of a task. One of Test, HTTP (PORT[/PATH]), TCP (a port) and GRPC (PORT[/SERVICE]) is set.
type Healthcheck struct {
	container.HealthConfig
	HTTP string `json:",omitempty"`
	TCP  uint32 `json:",omitempty"`
	GRPC string `json:",omitempty"`
	// Only the probes of Kubernetes pods have the remaining fields.
	HTTPS        bool          `json:",omitempty"`
	InitialDelay time.Duration `json:",omitempty"`
	Successes    uint32        `json:",omitempty"`
}

// HookCommand is a command that runs in a container after its start or before its stop.
type HookCommand struct {
	Command    []string
	User       string   `json:",omitempty"`
	Dir        string   `json:",omitempty"`
	Env        []string `json:",omitempty"`
	Privileged bool     `json:",omitempty"`
}

// containerSpec converts the main container of a task. Docker's type also includes the settings
// that a pod's containers share.
func containerSpec(t *clusterpb.TaskSpec, images []*clusterpb.ResolvedImage, files []*clusterpb.ResolvedFile) ContainerSpec {
	c := pod.Main(t)
	grace, drain := spec.StopGracePeriod(c), spec.DrainTimeout(c)
	return ContainerSpec{
		ContainerSpec: swarm.ContainerSpec{
			Image:           pod.Image(t, images),
			Labels:          c.GetLabels(),
			Command:         c.GetCommand(),
			Args:            c.GetArgs(),
			Hostname:        t.GetHostname(),
			Env:             c.GetEnv(),
			Dir:             c.GetDir(),
			User:            c.GetUser(),
			Groups:          c.GetGroups(),
			Init:            c.Init,
			TTY:             c.GetTty(),
			OpenStdin:       c.GetStdin(),
			ReadOnly:        c.GetReadOnly(),
			StopSignal:      c.GetStopSignal(),
			StopGracePeriod: &grace,
			Mounts:          mounts(c.GetMounts()),
			Hosts:           t.GetHosts(),
			DNSConfig:       dnsConfig(t.GetDns()),
			CapabilityAdd:   c.GetCapAdd(),
			CapabilityDrop:  c.GetCapDrop(),
			Isolation:       container.IsolationDefault,
			Sysctls:         t.GetSysctls(),
			Ulimits:         ulimits(c.GetUlimits()),
			OomScoreAdj:     int64(c.GetOomScoreAdj()),
		},
		Confinement:  confinement(t, c),
		DrainTimeout: &drain,
		Healthcheck:  healthcheck(c.GetHealth()),
		Readiness:    healthcheck(spec.Readiness(c)),
		Startup:      healthcheck(c.GetStartup()),
		PostStart:    hookCommands(c.GetPostStart()),
		PreStop:      hookCommands(c.GetPreStop()),
		Secrets:      secrets(c.GetFiles(), files),
		Configs:      configs(c.GetFiles(), files),
	}
}

func confinement(t *clusterpb.TaskSpec, c *clusterpb.ContainerSpec) Confinement {
	out := Confinement{
		Privileged: c.GetPrivileged(), SecurityOpt: securityOpts(c), DeviceCgroupRules: c.GetDeviceRules(), ShmSize: t.GetShmBytes(),
		PidMode: namespace(t.GetPid()), IpcMode: namespace(t.GetIpc()), UTSMode: namespace(t.GetUts()), CgroupnsMode: namespace(t.GetCgroupns()),
	}
	if t.GetUserns() {
		out.UsernsMode = "auto"
	}
	for _, d := range c.GetDevices() {
		out.Devices = append(out.Devices, container.DeviceMapping{
			PathOnHost: d.GetPath(), PathInContainer: spec.DeviceTarget(d), CgroupPermissions: spec.DevicePermissions(d),
		})
	}
	return out
}

func namespace(m clusterpb.NamespaceMode) string { return word[string](m, "NAMESPACE_MODE_") }

func securityOpts(c *clusterpb.ContainerSpec) (opts []SecurityOpt) {
	if c.GetNoNewPrivileges() {
		opts = append(opts, "no-new-privileges")
	}
	if p := c.GetSeccomp(); p != "" {
		opts = append(opts, SecurityOpt("seccomp="+p))
	}
	if p := c.GetApparmor(); p != "" {
		opts = append(opts, SecurityOpt("apparmor="+p))
	}
	if c.GetOpenPaths() {
		opts = append(opts, "systempaths="+spec.Unconfined)
	}
	return opts
}

func healthcheck(h *clusterpb.HealthCheck) *Healthcheck {
	if h == nil {
		return nil
	}
	return &Healthcheck{
		HealthConfig: container.HealthConfig{
			Test:          h.GetTest(),
			Interval:      h.GetInterval().AsDuration(),
			Timeout:       h.GetTimeout().AsDuration(),
			StartPeriod:   h.GetStartPeriod().AsDuration(),
			StartInterval: h.GetStartInterval().AsDuration(),
			Retries:       int(h.GetRetries()),
		},
		HTTP: h.GetHttp(),
		TCP:  h.GetTcp(),
		GRPC: h.GetGrpc(), HTTPS: h.GetHttps(), InitialDelay: h.GetInitialDelay().AsDuration(), Successes: h.GetSuccesses(),
	}
}

func hookCommands(h *clusterpb.Hook) (out []HookCommand) {
	for _, c := range h.GetCommands() {
		out = append(out, HookCommand{Command: c.GetCommand(), User: c.GetUser(), Dir: c.GetDir(), Env: c.GetEnv(), Privileged: c.GetPrivileged()})
	}
	return out
}

func dnsConfig(d *clusterpb.DNSConfig) *swarm.DNSConfig {
	if d == nil {
		return nil
	}
	out := &swarm.DNSConfig{Search: d.GetSearch(), Options: d.GetOptions()}
	for _, server := range d.GetServers() {
		if addr, err := netip.ParseAddr(server); err == nil { // validated by proto/spec
			out.Nameservers = append(out.Nameservers, addr)
		}
	}
	return out
}

func ulimits(list []*clusterpb.Ulimit) (out []*container.Ulimit) {
	for _, u := range list {
		out = append(out, &container.Ulimit{Name: u.GetName(), Soft: u.GetSoft(), Hard: u.GetHard()})
	}
	return out
}
