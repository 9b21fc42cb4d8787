package containers

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	dockernetwork "github.com/moby/moby/api/types/network"

	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// defaultBridge repeats the container's endpoint in the network "bridge". Docker reports it until API 1.51.
type defaultBridge struct {
	EndpointID                     string
	MacAddress                     dockernetwork.HardwareAddr
	IPAddress, Gateway             netip.Addr
	IPPrefixLen                    int
	GlobalIPv6Address, IPv6Gateway netip.Addr
	GlobalIPv6PrefixLen            int
	// These fields are always empty, as in Docker. They exist because a --format template fails on a missing field.
	Bridge, LinkLocalIPv6Address string
	LinkLocalIPv6PrefixLen       int
	HairpinMode                  bool

	SecondaryIPAddresses, SecondaryIPv6Addresses []netip.Addr
}

// standaloneKind implements kind for a standalone container.
type standaloneKind struct {
	reported
	record *standalonepb.Container
}

func (k standaloneKind) name() string { return "/" + k.record.GetName() }

// image returns the image as the client wrote it.
func (k standaloneKind) image() string { return pod.Main(k.record.GetSpec().GetTask()).GetImage() }

func (k standaloneKind) labels() map[string]string {
	return maps.Collect(maps.All(k.spec().GetLabels()))
}

func (k standaloneKind) status() *clusterpb.ContainerStatus { return k.record.GetStatus() }

func (k standaloneKind) state() container.ContainerState {
	return container.ContainerState(strings.ToLower(strings.TrimPrefix(k.record.GetState().String(), "STATE_")))
}

func (k standaloneKind) networkMode() string {
	if s, ok := runspec.Stored(k.record.GetSpec()); ok {
		return string(s.HostConfig.NetworkMode)
	}
	return k.specNetworkMode()
}

func (k standaloneKind) inNetwork(name string) bool { return hasNetwork(k.endpoints(), name) }

func (standaloneKind) restartable() bool { return true }

func (k standaloneKind) checkAttach() error {
	switch k.state() {
	case container.StateRestarting:
		return viewOf(k.Container).checkRunning()
	case container.StatePaused:
		return rest.Errorf(http.StatusConflict, "container %s is paused, unpause the container before attach", k.dockerID())
	default:
		return nil
	}
}

// checkCopy accepts any state, because the files exist until the container is removed.
func (standaloneKind) checkCopy() error { return nil }

func (standaloneKind) checkTop(string) error { return nil }

func (standaloneKind) initExec(e *exec) {
	e.id = id.NewStandalone()
	e.eventID = e.id
	e.outlivesClient = true // as in Docker
}

// kill only sends the signal, because the node waits for the exit.
func (k standaloneKind) kill(ctx context.Context, a api) error {
	_, err := a.inside.KillContainer(ctx, &insidepb.KillContainerRequest{ContainerId: k.id(), Signal: "KILL"})
	return err
}

// settingsOf returns the configuration of a standalone container. If the container was not created through the Engine
// API, the configuration is derived from the spec.
func settingsOf(v view) runspec.Settings {
	if s, ok := runspec.Stored(v.GetStandalone().GetSpec()); ok {
		return s
	}
	task := v.task().Spec
	return runspec.Settings{Config: *configOf(v, task.ContainerSpec), HostConfig: *hostConfigOf(v, task)}
}

// addDetails replaces the configuration in d with the configuration that the client sent. It also adds the
// state that only standalone containers have.
func (k standaloneKind) addDetails(d *details) {
	c, s := k.record, settingsOf(viewOf(k.Container))
	var image dockerspec.DockerOCIImageConfig
	_ = json.Unmarshal(k.GetImageDefaults(), &image) // empty if the image is gone
	s.Config = runspec.WithImage(s.Config, image)
	s.Config.Hostname = cmp.Or(s.Config.Hostname, d.Config.Hostname)
	if other := c.GetSpec().GetNetworkContainer(); other != "" {
		s.HostConfig.NetworkMode = container.NetworkMode("container:" + other)
	}
	if other := c.GetSpec().GetPidContainer(); other != "" {
		s.HostConfig.PidMode = container.PidMode("container:" + other)
	}
	if other := c.GetSpec().GetIpcContainer(); other != "" {
		s.HostConfig.IpcMode = container.IpcMode("container:" + other)
	}
	s.HostConfig.Links = nil
	for _, link := range defaultEndpoint(c).GetLinks() {
		target, alias := splitLink(link)
		s.HostConfig.Links = append(s.HostConfig.Links, "/"+target+":"+k.name()+"/"+alias)
	}
	d.Config, d.HostConfig, d.RestartCount = &s.Config, &s.HostConfig, int(c.GetRestartCount())
	if dir := k.GetEtcDir(); dir != "" {
		d.HostnamePath, d.HostsPath, d.ResolvConfPath = path.Join(dir, "hostname"), path.Join(dir, "hosts"), path.Join(dir, "resolv.conf")
	}

	n := &d.NetworkSettings
	if n.SandboxKey = c.GetNetwork().GetNetns(); n.SandboxKey != "" {
		n.SandboxID = c.GetId()
	}
	e := cmp.Or(n.Networks[dockernetwork.NetworkBridge], new(dockernetwork.EndpointSettings))
	n.defaultBridge = &defaultBridge{
		EndpointID: e.EndpointID, MacAddress: e.MacAddress, IPAddress: e.IPAddress, Gateway: e.Gateway, IPPrefixLen: e.IPPrefixLen,
		GlobalIPv6Address: e.GlobalIPv6Address, IPv6Gateway: e.IPv6Gateway, GlobalIPv6PrefixLen: e.GlobalIPv6PrefixLen,
	}
}

func (k standaloneKind) healthLog() (int, []*container.HealthcheckResult) {
	log := []*container.HealthcheckResult{}
	for _, r := range k.record.GetHealthLog() {
		log = append(log, &container.HealthcheckResult{
			Start: r.GetStartedAt().AsTime(), End: r.GetFinishedAt().AsTime(), ExitCode: int(r.GetExitCode()), Output: r.GetOutput(),
		})
	}
	return int(k.record.GetFailingStreak()), log
}

// mountPoints adds the fields that depend on how a mount was requested. As in Docker, it omits the mounts
// of HostConfig.Tmpfs.
func (k standaloneKind) mountPoints() []container.MountPoint {
	list, s := k.specMounts(), settingsOf(viewOf(k.Container))
	for i := range list {
		p := &list[i]
		p.Destination = path.Clean(p.Destination)
		p.Mode = s.BindMode(p.Destination)
		if p.Type == mount.TypeBind {
			p.Propagation = cmp.Or(p.Propagation, mount.PropagationRPrivate)
		}
		if p.Type == mount.TypeVolume && slices.ContainsFunc(s.HostConfig.Mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == p.Destination }) {
			p.Mode = "z"
		}
	}
	for target := range s.HostConfig.Tmpfs {
		list = slices.DeleteFunc(list, func(p container.MountPoint) bool { return p.Destination == path.Clean(target) })
	}
	return list
}

// publishedPorts returns the published ports. As in Docker, a port that is published on all addresses has one entry
// for each address family that serves it. TCP is always served over both IPv4 and IPv6. Other protocols are served only
// over the families in which the container has a gateway.
func (k standaloneKind) publishedPorts() (list []container.PortSummary) {
	routed := make(map[bool]bool) // by Is6
	for _, e := range k.record.GetNetwork().GetEndpoints() {
		for _, gateway := range e.GetGateways() {
			routed[strings.Contains(gateway, ":")] = true
		}
	}
	for _, p := range k.record.GetNetwork().GetPorts() {
		ips := slices.DeleteFunc([]netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}, func(ip netip.Addr) bool {
			return p.GetProtocol() != "tcp" && !routed[ip.Is6()]
		})
		if ip, err := netip.ParseAddr(p.GetHostIp()); err == nil {
			ips = []netip.Addr{ip}
		}
		for _, ip := range ips {
			list = append(list, container.PortSummary{IP: ip, PrivatePort: uint16(p.GetTarget()), PublicPort: uint16(p.GetPublished()), Type: p.GetProtocol()})
		}
	}
	return list
}

// endpoints returns the container's requested network connections, keyed by network name. A connection that
// currently exists also includes its state.
func (k standaloneKind) endpoints() map[string]*dockernetwork.EndpointSettings {
	all := make(map[string]*dockernetwork.EndpointSettings)
	switch k.record.GetSpec().GetNetworkMode() {
	case standalonepb.Spec_NETWORK_MODE_HOST:
		all[dockernetwork.NetworkHost] = &dockernetwork.EndpointSettings{NetworkID: dockernetwork.NetworkHost}
	case standalonepb.Spec_NETWORK_MODE_NONE:
		all[dockernetwork.NetworkNone] = &dockernetwork.EndpointSettings{NetworkID: dockernetwork.NetworkNone}
	default:
	}
	existing := k.record.GetNetwork().GetEndpoints()
	for _, requested := range k.record.GetSpec().GetEndpoints() {
		name, out := requested.GetNetwork(), requestedEndpoint(requested)
		at := slices.IndexFunc(existing, func(e *standalonepb.Endpoint) bool { return e.GetNetworkName() == name })
		if at < 0 { // names match first, because a name such as "db" may also be a prefix of another network's ID
			at = slices.IndexFunc(existing, func(e *standalonepb.Endpoint) bool { return strings.HasPrefix(e.GetNetworkId(), name) })
		}
		if at >= 0 {
			name = existing[at].GetNetworkName()
			addEndpointState(out, existing[at])
		}
		all[name] = out
	}
	return all
}

func requestedEndpoint(e *standalonepb.EndpointSpec) *dockernetwork.EndpointSettings {
	out := &dockernetwork.EndpointSettings{
		Aliases: e.GetAliases(), Links: e.GetLinks(), DriverOpts: e.GetOptions(), GwPriority: int(e.GetGatewayPriority()), MacAddress: macAddress(e.GetMacAddress()),
	}
	if len(e.GetAddresses())+len(e.GetLinkLocalAddresses()) == 0 {
		return out
	}
	out.IPAMConfig = new(dockernetwork.EndpointIPAMConfig)
	out.IPAMConfig.IPv4Address, out.IPAMConfig.IPv6Address = byFamily(e.GetAddresses())
	for _, written := range e.GetLinkLocalAddresses() {
		if addr, err := netip.ParseAddr(written); err == nil {
			out.IPAMConfig.LinkLocalIPs = append(out.IPAMConfig.LinkLocalIPs, addr)
		}
	}
	return out
}

func addEndpointState(out *dockernetwork.EndpointSettings, e *standalonepb.Endpoint) {
	out.NetworkID, out.EndpointID, out.MacAddress, out.DNSNames = e.GetNetworkId(), e.GetId(), macAddress(e.GetMacAddress()), e.GetDnsNames()
	out.Gateway, out.IPv6Gateway = byFamily(e.GetGateways())
	for _, written := range e.GetAddresses() {
		if p, _ := netip.ParsePrefix(written); p.Addr().Is4() {
			out.IPAddress, out.IPPrefixLen = p.Addr(), p.Bits()
		} else {
			out.GlobalIPv6Address, out.GlobalIPv6PrefixLen = p.Addr(), p.Bits()
		}
	}
}

func byFamily(addresses []string) (v4, v6 netip.Addr) {
	for _, written := range addresses {
		if addr, _ := netip.ParseAddr(written); addr.Is4() {
			v4 = addr
		} else {
			v6 = addr
		}
	}
	return v4, v6
}

// macAddress returns nil for an empty address.
func macAddress(written string) dockernetwork.HardwareAddr {
	mac, _ := net.ParseMAC(written)
	return dockernetwork.HardwareAddr(mac)
}
