package node

import (
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/program"
	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/manager/health"
	"github.com/muster/muster/manager/why"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/format"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/containers"
	"github.com/muster/muster/worker/examine"
)

// registerTargets registers the services for calls that target this node, whether they arrive on
// its own socket or through a manager.
func registerTargets(s grpc.ServiceRegistrar, m *member) {
	nodes := m.nodeClient()
	insidepb.RegisterFinderServiceServer(s, m.finderServer(nodes))
	insidepb.RegisterInsideServiceServer(s, m.inside)
	upgradepb.RegisterProgramServiceServer(s, m.programServer())
	containerspb.RegisterContainerServiceServer(s, m.containerServer())
	statspb.RegisterStatsServiceServer(s, m.stats)
	registerSamples(s, m)
	nodepb.RegisterTraceServiceServer(s, examine.Tracer{Trace: m.machine.Trace, Names: m.machine.Names})
	auditpb.RegisterAuditServiceServer(s, m.auditServer())
	registerWhy(s, m, nodes)
}

// route returns the handler for calls that are addressed to a specific node or to the leader. The socket and the
// control port do not serve these calls themselves. On a worker, a call that does not target this node fails with an
// error of the given kind.
func (m *member) route(kind error) grpc.StreamHandler {
	relay := forward.Relay{Self: m.identity().NodeID, Inside: m.targets.Conn, Select: m.selectServer(), Dial: m.connect.Relaying}
	if m.manager == nil {
		errOnWorker := func() error { return call.ErrOnWorker(formatAddrs(m.managers()), kind) }
		relay.Find = func(string) (*clusterpb.Node, error) { return nil, errOnWorker() }
		return relay.Handler(func(any, grpc.ServerStream) error { return errOnWorker() })
	}
	relay.Find = func(nodeID string) (*clusterpb.Node, error) {
		if n, ok := m.store.State().Node(nodeID); ok {
			return n, nil
		}
		// After a restart without a quorum, the state may be empty. Fall back to raft's member list.
		for _, peer := range m.store.Members() {
			if peer.ID == nodeID {
				return &clusterpb.Node{Description: &clusterpb.NodeDescription{Hostname: nodeID, ControlAddr: peer.Addr}}, nil
			}
		}
		return nil, fmt.Errorf("no node has the id %q: %w", nodeID, errdefs.ErrNotFound)
	}
	return relay.Handler(m.manager.Handler())
}

// containerServer returns the server for this node's containers. On a manager it also locates the
// containers on all nodes that are not down.
func (m *member) containerServer() *containers.Server {
	s := &containers.Server{
		NodeID: m.identity().NodeID, NodeName: m.node.cfg.Name, Controllers: m.worker.Controllers, Networks: m.worker.Networks,
		Meter: m.machine.Meter, Images: m.machine.Disk.Images, Logs: m.machine.Logs,
		Elsewhere: func(yield func(*clusterpb.Task) bool) {
			if m.store == nil {
				return
			}
			now := m.store.State()
			for t := range now.Tasks() {
				if n, ok := now.Node(t.GetNodeId()); ok && !lifecycle.Down(n) && !yield(t) {
					return
				}
			}
		},
	}
	if standalone := m.node.cfg.Standalone; standalone != nil {
		s.Standalone = standalone.Containers.Standalone
	}
	return s
}

// nodeClient returns the client that examines this node and others.
func (m *member) nodeClient() why.Nodes {
	return why.Nodes{
		Self: m.identity().NodeID, Local: m.diagnosisServer(), Client: m.connect.Node, Dial: m.connect.Dial, Credentials: m.holder.Current,
	}
}

// registerWhy registers the services behind the "why" commands and "swarm health".
func registerWhy(s grpc.ServiceRegistrar, m *member, nodes why.Nodes) {
	if m.store != nil {
		diagnoser := &why.Manager{Store: m.store, Nodes: nodes, Findings: m.manager.Findings()}
		whypb.RegisterExamineServiceServer(s, diagnoser.Examiner())
		whypb.RegisterWhyServiceServer(s, diagnoser)
		quorumpb.RegisterHealthServiceServer(s, m.manager.Health())
	} else {
		whypb.RegisterExamineServiceServer(s, nodes.Local)
		whypb.RegisterWhyServiceServer(s, &why.Worker{Name: m.node.cfg.Name, Nodes: nodes, Managers: m.managers})
		quorumpb.RegisterHealthServiceServer(s, &health.Worker{Managers: m.managers})
	}
}

// diagnosisServer returns the server that diagnoses this node.
func (m *member) diagnosisServer() *examine.Server {
	s := &examine.Server{
		Plane: m.machine.Plane, Names: m.machine.Names, Logs: m.machine.Logs, Conflicts: m.machine.Conflicts,
		Failures: m.failures, Recheck: m.node.cfg.Troubles.Recheck, Gossip: m.gossip.probe, FollowUp: &m.followUp,
		Expires: func() time.Time { return m.holder.Current().NotAfter() },
		LeaderIndex: func() uint64 {
			if m.store == nil || !m.store.IsLeader() {
				return 0
			}
			return m.store.State().Index
		},
	}
	if m.store != nil {
		s.Replica = func() *quorumpb.Replica { return health.ReplicaOf(m.store) }
	}
	return s
}

// passiveEvidence returns a function that reports whether the data plane has repaired drift since the previous call,
// or gossip has been isolated at both calls. One call is not enough, because a new peer takes a moment to appear.
func (m *member) passiveEvidence() func() bool {
	var repairs uint64
	var isolated bool
	return func() bool {
		oldRepairs, wasIsolated := repairs, isolated
		repairs, isolated = m.machine.Plane.Repairs(), m.gossip.isIsolated()
		return repairs > oldRepairs || isolated && wasIsolated
	}
}

// programServer returns the server for this node's side of an upgrade.
func (m *member) programServer() *program.Server {
	return &program.Server{Version: m.node.cfg.Version, Installed: m.node.cfg.Installed, Format: func() uint32 {
		if m.store == nil {
			return 0
		}
		return format.Of(m.store.State().Cluster())
	}}
}
