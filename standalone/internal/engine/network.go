package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/dockererr"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/runconfig"
)

const (
	// defaultBridge is the network in which a link adds /etc/hosts entries and environment variables.
	defaultBridge = "bridge"
	// hostGateway is the placeholder for the host's address in an extra /etc/hosts entry (--add-host).
	hostGateway = "host-gateway"
)

// attach makes the network namespace of a container match s, and stores the result in s.
func (c *container) attach(ctx context.Context, s *standalonepb.Container) (err error) {
	if s.GetSpec().GetNetworkMode() != ownNetwork {
		return nil
	}
	want := proto.CloneOf(s)
	if s.GetSpec().GetPublishAll() {
		for _, p := range c.exposedPorts(s) {
			if !slices.ContainsFunc(s.GetSpec().GetPorts(), func(b *standalonepb.PortBinding) bool { return comparePorts(b, p) == 0 }) {
				want.Spec.Ports = append(want.Spec.Ports, p)
			}
		}
	}
	s.Network, err = c.e.cfg.Networks.Attach(ctx, want)
	return err
}

// exposedPorts returns the ports that a container's image or spec exposes or publishes, sorted by protocol and number.
// Invalid entries are skipped.
func (c *container) exposedPorts(s *standalonepb.Container) (ports []*standalonepb.PortBinding) {
	for _, p := range s.GetSpec().GetPorts() {
		ports = append(ports, &standalonepb.PortBinding{Protocol: p.GetProtocol(), Target: p.GetTarget()})
	}
	for _, entry := range slices.AppendSeq(slices.Clone(s.GetSpec().GetExposedPorts()), maps.Keys(c.image.Config.ExposedPorts)) {
		number, protocol, _ := strings.Cut(entry, "/")
		protocol = cmp.Or(strings.ToLower(protocol), "tcp")
		if n, err := strconv.ParseUint(number, 10, 16); err == nil && n > 0 && isProtocol(protocol) {
			ports = append(ports, &standalonepb.PortBinding{Protocol: protocol, Target: uint32(n)})
		}
	}
	slices.SortFunc(ports, comparePorts)
	return slices.CompactFunc(ports, func(a, b *standalonepb.PortBinding) bool { return comparePorts(a, b) == 0 })
}

func comparePorts(a, b *standalonepb.PortBinding) int {
	return cmp.Or(cmp.Compare(a.GetProtocol(), b.GetProtocol()), cmp.Compare(a.GetTarget(), b.GetTarget()))
}

// describeRun returns the runtime's description of a container whose networks are attached.
func (c *container) describeRun(s *standalonepb.Container) (d containerd.Container, err error) {
	d = describe(s, c.image)
	d.Netns = s.GetNetwork().GetNetns()
	d.DirectDNS = !slices.ContainsFunc(s.GetNetwork().GetEndpoints(), func(e *standalonepb.Endpoint) bool { return e.GetNetworkName() != defaultBridge })
	for _, e := range s.GetNetwork().GetEndpoints() {
		d.IPv6 = d.IPv6 || slices.ContainsFunc(e.GetAddresses(), func(a string) bool { return strings.Contains(a, ":") })
	}
	t := d.Task.GetSpec()
	if t.Hosts, err = hostsOf(c.e.cfg.Networks, s); err != nil {
		return d, err
	}
	for _, link := range legacyLinks(s.GetSpec().GetEndpoints()) {
		// A broken link is not an error for a running container.
		if failed := c.e.applyLink(s, link, t); failed != nil && !hasProcess(c.get()) {
			return d, failed
		}
	}
	return d, nil
}

// joinPeers adds a container's peers to its description. A peer is another container whose namespace this container
// joins.
func (e *Engine) joinPeers(s *standalonepb.Spec, d *containerd.Container) (err error) {
	join := func(kind, containerID string) (*containerd.Peer, *standalonepb.Container) {
		if containerID == "" || err != nil {
			return nil, nil
		}
		peer, failed := e.Get(containerID)
		switch spec := peer.GetSpec(); {
		case failed != nil:
			err = fmt.Errorf("cannot join %s namespace: %w", kind, asInvalid(failed))
		case !hasProcess(peer) && kind == "PID":
			err = call.WithReason(errtext.Preconditionf("failed to join PID namespace of %s: container %s is not running", peer.GetName(), peer.GetId()), dockererr.PIDOwnerStopped)
		case !hasProcess(peer):
			err = errtext.Preconditionf("cannot join %s namespace of a non running container: container %s is %s", kind, peer.GetName(), stateName(peer))
		case kind == "IPC" && (spec.GetIpcPrivate() || spec.GetTask().GetIpc() == clusterpb.NamespaceMode_NAMESPACE_MODE_NONE):
			err = errtext.Invalidf("cannot join IPC namespace: container %s has a non-shareable IPC namespace: create it with --ipc shareable", peer.GetName())
		}
		return &containerd.Peer{ID: containerID, Pid: peer.GetStatus().GetPid()}, peer
	}
	d.PID, _ = join("PID", s.GetPidContainer())
	d.IPC, _ = join("IPC", s.GetIpcContainer())
	// The hostname and the files in /etc come from the owner of the network namespace. A peer may itself have joined
	// another container's namespace, so follow the chain to its end.
	for owner := s.GetNetworkContainer(); owner != "" && err == nil; {
		var peer *standalonepb.Container
		if d.Network, peer = join("network", owner); err != nil {
			break
		}
		var t *clusterpb.Task
		if t, err = runconfig.WithMachineHostname(Task(peer)); err == nil {
			d.Task.Spec.Hostname, d.DomainName = runconfig.Hostname(t), peer.GetSpec().GetDomainName()
		}
		owner = peer.GetSpec().GetNetworkContainer()
	}
	return err
}

func stateName(s *standalonepb.Container) string {
	return strings.ToLower(strings.TrimPrefix(s.GetState().String(), "STATE_"))
}

// hostsOf returns the lines of /etc/hosts for a container's extra hosts and its own addresses.
func hostsOf(networks Networks, s *standalonepb.Container) ([]string, error) {
	lines := s.GetSpec().GetTask().GetHosts()
	var gateway netip.Addr
	if slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, hostGateway+" ") }) {
		var err error
		if gateway, err = networks.HostGateway(); err != nil {
			return nil, fmt.Errorf("find the address of %s: %w", hostGateway, err)
		}
	}
	lines = replaceHostGateway(lines, gateway)
	for _, e := range s.GetNetwork().GetEndpoints() {
		for _, addr := range addresses(e) {
			lines = append(lines, addr+" "+hostnames(s))
		}
	}
	for i, line := range lines {
		lines[i] = strings.Replace(line, " ", "\t", 1)
	}
	return lines, nil
}

// replaceHostGateway returns a copy of extra hosts with the host's address in place of host-gateway.
func replaceHostGateway(hosts []string, gateway netip.Addr) (lines []string) {
	for _, line := range hosts {
		if name, ok := strings.CutPrefix(line, hostGateway+" "); ok {
			line = gateway.String() + " " + name
		}
		lines = append(lines, line)
	}
	return lines
}

// hostnames returns a container's qualified hostname, followed by the short hostname if the two differ.
func hostnames(s *standalonepb.Container) string {
	name := cmp.Or(s.GetSpec().GetTask().GetHostname(), id.Short(s.GetId()))
	if domain := s.GetSpec().GetDomainName(); domain != "" {
		name += "." + domain
	}
	if first, _, qualified := strings.Cut(name, "."); qualified {
		return name + " " + first
	}
	return name
}

// addresses returns an endpoint's addresses without their prefix lengths.
func addresses(e *standalonepb.Endpoint) (list []string) {
	for _, prefix := range e.GetAddresses() {
		addr, _, _ := strings.Cut(prefix, "/")
		list = append(list, addr)
	}
	return list
}

// nameDefaultBridge replaces an endpoint's reference to the default bridge with that bridge's name, if the endpoint has
// links. Legacy links are recognized only by that name, not by the bridge's ID. networkID is the network that the
// endpoint refers to.
func (e *Engine) nameDefaultBridge(ctx context.Context, endpoint *standalonepb.EndpointSpec, networkID string) {
	if len(endpoint.GetLinks()) == 0 {
		return
	}
	if bridgeID, err := e.cfg.Networks.Check(ctx, &standalonepb.EndpointSpec{Network: defaultBridge}); err == nil && bridgeID == networkID {
		endpoint.Network = defaultBridge
	}
}

// legacyLinks returns the links in the default bridge. In other networks, a link is only a DNS name.
func legacyLinks(endpoints []*standalonepb.EndpointSpec) []string {
	for _, e := range endpoints {
		if e.GetNetwork() == defaultBridge {
			return e.GetLinks()
		}
	}
	return nil
}

// networkOwner returns the container whose network namespace s uses, or nil if that container was removed.
func (e *Engine) networkOwner(s *standalonepb.Container) *standalonepb.Container {
	for s.GetSpec().GetNetworkContainer() != "" {
		s, _ = e.Get(s.GetSpec().GetNetworkContainer())
	}
	return s
}

// applyLink adds the hosts and the environment variables of a legacy link, CONTAINER[:ALIAS], to t.
func (e *Engine) applyLink(s *standalonepb.Container, link string, t *clusterpb.TaskSpec) error {
	ref, alias, _ := strings.Cut(link, ":")
	target, err := e.byRef(ref)
	if err != nil {
		return fmt.Errorf("could not get container for %s: %w", ref, asInvalid(err))
	}
	peer := target.get()
	alias = path.Base(cmp.Or(alias, ref))
	name := "/" + s.GetName() + "/" + alias
	owner := e.networkOwner(peer)
	at := slices.IndexFunc(owner.GetNetwork().GetEndpoints(), func(e *standalonepb.Endpoint) bool {
		return e.GetNetworkName() == defaultBridge && len(e.GetAddresses()) > 0
	})
	switch {
	case !hasProcess(peer):
		return errtext.Preconditionf("Cannot link to a non running container: /%s AS %s", peer.GetName(), name)
	case owner.GetSpec().GetNetworkMode() == hostNetwork:
		return errtext.Preconditionf("Cannot link to /%s: conflicting options: host type networking can't be used with links. This would result in undefined behavior", peer.GetName())
	case at < 0:
		return errtext.Preconditionf("Cannot link to /%s, as it does not belong to the default network", peer.GetName())
	}
	addrs, hostname := addresses(owner.GetNetwork().GetEndpoints()[at]), runconfig.Hostname(Task(owner))
	names := alias + " " + hostname
	if alias != peer.GetName() {
		names += " " + peer.GetName()
	}
	for _, addr := range addrs {
		t.Hosts = append(t.Hosts, addr+"\t"+names)
	}
	prefix := strings.ReplaceAll(strings.ToUpper(alias), "-", "_")
	env := []string{prefix + "_NAME=" + name}
	for i, p := range target.exposedPorts(peer) {
		key, url := fmt.Sprintf("%s_PORT_%d_%s", prefix, p.GetTarget(), strings.ToUpper(p.GetProtocol())), fmt.Sprintf("%s://%s:%d", p.GetProtocol(), addrs[0], p.GetTarget())
		if i == 0 {
			env = append(env, prefix+"_PORT="+url)
		}
		env = append(env, key+"="+url, key+"_ADDR="+addrs[0], fmt.Sprintf("%s_PORT=%d", key, p.GetTarget()), key+"_PROTO="+p.GetProtocol())
	}
	for _, entry := range runconfig.Environment(pod.Main(peer.GetSpec().GetTask()), target.image.Config.Env, hostname) {
		if key, _, _ := strings.Cut(entry, "="); key != "HOME" && key != "PATH" && key != "HOSTNAME" {
			env = append(env, prefix+"_ENV_"+entry)
		}
	}
	pod.Main(t).Env = append(env, pod.Main(t).GetEnv()...)
	return nil
}
