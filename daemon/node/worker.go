package node

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strconv"

	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/internal/kuberelay"
	"github.com/muster/muster/internal/host/nodeaddr"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker"
	"github.com/muster/muster/worker/describe"
	"github.com/muster/muster/worker/state"
	"github.com/muster/muster/worker/trouble"
	"github.com/muster/muster/worker/volumes"
)

// newWorker creates the agent that runs tasks.
func (m *member) newWorker(db *state.DB) (*worker.Worker, error) {
	cfg := worker.Config{
		NodeID:   m.identity().NodeID,
		Executor: m.machine.Executor,
		Freezer:  m.machine.Inside,
		State:    db,
		Plane:    m.machine.Plane,
		Paths:    m.machine.Paths,
		Names:    m.machine.Names,
		Proxy:    m.machine.Proxy,
		Images:   m.machine.Images,
		Volumes:  volumes.NewAgent(m.machine.Volumes, m.identity().NodeID, m.connect.Node, m.log.With("part", "volumes")).InCluster(m.identity().ClusterID),
		Logs:     m.machine.Logs,
		Managers: m.settings.Managers,
		Recovery: m.recoveryPeer.recovery, Announced: m.recoveryPeer.announced,
		Dial: func(_ context.Context, addr string) (*grpc.ClientConn, error) {
			return m.connect.Session(addr)
		},
		TrustProxies: m.machine.TrustProxies,
		LocateProxy:  m.machine.LocateProxy,
		IndexProxy:   m.machine.IndexProxy,
		LinkSlack:    m.node.cfg.linkSlack(),
		Own: []port.Key{
			port.TCP(uint32(m.settings.Listen.Port())), port.TCP(uint32(m.settings.Advertise.Port())),
			port.TCP(uint32(m.node.cfg.GossipPort)), port.UDP(uint32(m.node.cfg.GossipPort)),
			port.UDP(port.Wireguard),
		},
		Describe: m.describe,
		Troubles: m.node.cfg.Troubles.Changed(),
		Renewed:  m.holder.Renewed,
		Heard:    m.applySettings,
		Log:      m.log.With("part", "worker"),
	}
	if m.settings.PublicDataPath.IsValid() {
		cfg.PrivateAddr = m.settings.DataPath.String()
	}
	cfg.Provisional = m.joining
	cfg.Fence, cfg.DialNode = m.machine.Fence, m.connect.Node
	cfg.Grants = m.machine.Volumes.Grants
	cfg.VolumeUsers = m.machine.Volumes.Users
	cfg.LocateVolume = func(want *clusterpb.VolumeSpec) (string, *clusterpb.VolumeSpec) {
		return volumes.Locate(m.machine.Volumes, want)
	}
	for _, number := range m.node.cfg.HTTPPorts {
		cfg.Own = append(cfg.Own, port.TCP(number))
	}
	if m.machine.ListenForPods != nil {
		cfg.RelayKube = kuberelay.New(m.machine.ListenForPods, podAccess{m}.dial, m.log.With("part", "kube")).Set
	}
	if m.manager != nil {
		cfg.Local = m.settings.Advertise.String()
	}
	return worker.New(cfg)
}

// applySettings implements [worker.Config.Heard].
func (m *member) applySettings(s *dispatchpb.Settings, peers []*dispatchpb.Peer) {
	m.gossip.update(s, peers)
	m.recoveryPeer.moved.Store(nil)
	m.wanted.Set(s)
	m.roles.update(s)
	m.guard.changed.Notify()
}

func (m *member) describe(ctx context.Context) (*clusterpb.NodeDescription, error) {
	cfg := m.node.cfg
	d, err := m.machine.Describe(ctx, describe.Given{
		Hostname:    cfg.Name,
		Version:     cfg.Version,
		Labels:      cfg.Labels,
		Generic:     cfg.Generic,
		ControlAddr: m.settings.Advertise.String(),
		DataAddr:    m.settings.DataPath.String(),
		GossipAddr:  net.JoinHostPort(m.settings.Advertise.Addr().String(), strconv.Itoa(int(cfg.GossipPort))),
	})
	if err != nil {
		return nil, err
	}
	if public := m.settings.PublicDataPath; public.IsValid() {
		const maxOthers = 15 // a description has at most 16 addresses
		d.Addresses = append([]string{d.GetDataAddr()}, d.GetAddresses()[:min(len(d.GetAddresses()), maxOthers)]...)
		d.DataAddr = public.String()
	}
	if m.settings.NoInbound { // the leader fills in the index
		d.ControlAddr = netip.AddrPortFrom(nodeaddr.WireGuard(0), m.settings.Listen.Port()).String()
		d.GossipAddr = ""
	}
	d.HttpPorts, d.KubeAddr = cfg.HTTPPorts, cfg.KubeAddr
	d.DashboardAddr = cfg.DashboardAddr
	d.TrustedRoots = m.holder.Current().RootPEM
	failures := cfg.Troubles.Failures()
	d.Findings = trouble.Findings(m.identity().NodeID, cfg.Name, failures)
	d.Troubles, d.Warnings = trouble.Texts(failures)
	d.RunsManager = m.manager != nil
	return d, nil
}

// UnfenceVolume lifts the fence of a volume's group on this node.
func (l *Local) UnfenceVolume(_ context.Context, r *nodepb.UnfenceVolumeRequest) (*nodepb.UnfenceVolumeResponse, error) {
	m := l.Node.member.Load()
	if m == nil {
		return nil, cmp.Or(l.Node.halted.err(), call.ErrNoCluster())
	}
	return new(nodepb.UnfenceVolumeResponse), worker.Unfence(m.worker, r.GetName())
}
