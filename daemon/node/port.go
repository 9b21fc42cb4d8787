package node

import (
	"context"
	"crypto/tls"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/muster/muster/daemon/connect"
	"github.com/muster/muster/daemon/internal/kuberelay"
	"github.com/muster/muster/daemon/internal/legacy"
	"github.com/muster/muster/daemon/internal/proxyservice"
	"github.com/muster/muster/daemon/internal/repositoryservice"
	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/internal/volume/restic"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/forward"
	autoscalepb "github.com/muster/muster/proto/autoscale/v1"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	trafficpb "github.com/muster/muster/proto/traffic/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker"
	"github.com/muster/muster/worker/volumes"
)

// controlPort is the member's interface for other hosts.
type controlPort struct{ *member }

// effectiveRole returns a node's current effective role. Workers rely on the list of removed nodes that
// the managers sent.
func (m controlPort) effectiveRole(nodeID string, kind call.Callers) (call.Callers, error) {
	if m.manager != nil {
		may, err := m.manager.Standing(nodeID, kind)
		if may == call.Worker {
			// Treat every worker as if it had been granted read access, because this manager's state may be stale. That
			// is safe, because every method that requires read access is forwarded to the leader, which checks the
			// grant itself.
			may |= call.Reader
		}
		return may, err
	}
	if settings, _ := m.gossip.last(); slices.Contains(settings.GetRemovedNodes(), nodeID) {
		return kind, call.ErrRemoved(nodeID)
	}
	return kind, nil
}

// recoveryPeerRole is like effectiveRole, but for SurvivorService. That service also accepts calls from a manager that
// this node has no record of.
func (m controlPort) recoveryPeerRole(nodeID string, kind call.Callers) (call.Callers, error) {
	if m.manager != nil {
		return m.manager.SurvivorStanding(nodeID, kind)
	}
	return m.effectiveRole(nodeID, kind)
}

// roleFuncFor returns the effective-role function for a protocol. For gRPC it returns the most
// permissive function that any method uses.
func (m controlPort) roleFuncFor(protocol string) mtls.Standing {
	if protocol == listen.ProtocolRaft && m.manager != nil {
		return m.roles.raftRole
	}
	return m.recoveryPeerRole
}

// tlsSettings returns the control port's TLS settings, which authenticate this node and its callers.
func (m controlPort) tlsSettings() mtls.Server {
	protocols := map[string]call.Callers{listen.ProtocolGRPC: call.Anyone | call.Person}
	if m.isManager() {
		protocols[listen.ProtocolRaft] = call.Manager
	}
	if podAccess(m).isServed() {
		protocols[kuberelay.Protocol] = call.Worker | call.Manager
	}
	return mtls.Server{Credentials: m.holder.Current, Protocols: protocols, Standing: m.roleFuncFor}
}

// users authenticates and authorizes the users who call this node.
func (m controlPort) users() authz.Guard {
	return authz.Guard{Store: func() *raftstore.Store { return m.store }, Forwards: true}
}

// checkPeer returns an error if the peer node or user may no longer keep its connection.
func (m controlPort) checkPeer(cs tls.ConnectionState) error {
	if credentialID, ok := mtls.UserKey(cs); ok {
		return m.users().Valid(credentialID)
	}
	// After the peer's root CA is replaced, close only raft connections. A gRPC connection may finish its in-flight
	// calls, because each new call on that connection is checked and rejected. Raft has no such check.
	if cs.NegotiatedProtocol == listen.ProtocolRaft {
		if err := m.holder.Current().CheckRoot(cs.PeerCertificates); err != nil {
			return err
		}
	}
	return m.tlsSettings().Stands(cs)
}

// isNode reports whether another node advertises the given IP address.
func (m controlPort) isNode(ip string) bool {
	_, peers := m.gossip.last()
	return slices.ContainsFunc(peers, func(addr string) bool { return call.Host(addr) == ip })
}

// maxStreams is the maximum number of concurrent calls on one connection from a node. Another
// manager forwards the calls of all its clients over a single connection.
const maxStreams = 1000

// maxAnonymousMessage limits a message and the headers of an unauthenticated client, in bytes.
const maxAnonymousMessage = 16 << 10

// nodeLimits returns the limits for connections from nodes.
func nodeLimits(servesSessions bool) []grpc.ServerOption {
	limits := append(authenticatedLimits(), grpc.StaticStreamWindowSize(connect.Window), grpc.StaticConnWindowSize(connect.Window))
	if servesSessions {
		limits = append(limits, grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: clustersize.SessionPingTimeout}))
	}
	return limits
}

// authenticatedLimits returns the limits that nodes and users share.
func authenticatedLimits() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ReadBufferSize(0), // TLS already buffers reads
		grpc.MaxRecvMsgSize(call.MaxMessage),
		grpc.MaxConcurrentStreams(maxStreams),
		// A peer that loses power sends nothing. Keepalive ends the calls that wait for it.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
	}
}

// userLimits returns the limits for users. Their largest request is a stack, which must fit into one raft command.
func userLimits() []grpc.ServerOption {
	return append(authenticatedLimits(), grpc.MaxRecvMsgSize(4*state.MaxCommand), grpc.MaxHeaderListSize(16<<10))
}

// unauthenticatedLimits returns the limits for unauthenticated clients. A joining node requests the root CA and its own
// certificate, which takes a few KiB and a few seconds.
func unauthenticatedLimits() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxAnonymousMessage),
		grpc.MaxHeaderListSize(maxAnonymousMessage),
		grpc.MaxConcurrentStreams(4),
		grpc.StaticStreamWindowSize(64 << 10),
		grpc.StaticConnWindowSize(64 << 10),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: 15 * time.Second, MaxConnectionAge: time.Minute, MaxConnectionAgeGrace: 10 * time.Second,
			Time: 10 * time.Second, Timeout: 3 * time.Second,
		}),
	}
}

// localReads describes the methods of LocalService that are served on the control port. A remote client needs these
// methods to serve the Engine API to its helper programs. Membership changes are available only on the socket.
func localReads() *grpc.ServiceDesc {
	desc := nodepb.LocalService_ServiceDesc
	desc.Streams = nil
	desc.Methods = slices.DeleteFunc(slices.Clone(desc.Methods), func(m grpc.MethodDesc) bool {
		return !slices.Contains([]string{"GetStatus", "DescribeMachine", "CheckLogin", "ResolveImage"}, m.MethodName)
	})
	return &desc
}

// server returns a gRPC server for the control port with the given limits.
func (m controlPort) server(limits []grpc.ServerOption) *grpc.Server {
	gate := mtls.Gate{Peer: m.peer, Standing: m.effectiveRole, Users: m.users(), Auditor: m.node.audit, StandingFor: map[string]mtls.Standing{
		recoverypb.SurvivorService_Probe_FullMethodName:             m.recoveryPeerRole,
		recoverypb.SurvivorService_ListLoggedEvents_FullMethodName:  m.recoveryPeerRole,
		recoverypb.SurvivorService_Announce_FullMethodName:          m.recoveryPeerRole,
		recoverypb.SurvivorService_AnnounceAddresses_FullMethodName: m.recoveryPeerRole,
	}}
	gate.Version = m.node.cfg.Version
	opts := slices.Concat(listen.LogRefusals(m.log.With("part", "port")), rpcerror.ServerOptions(), gate.ServerOptions(), limits)
	opts = append(opts,
		m.fence.ServerOption(),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.ForceServerCodecV2(forward.Codec()),
		// ErrNotImplemented lets a joining node detect that it has contacted a worker instead of a manager.
		grpc.UnknownServiceHandler(m.route(errdefs.ErrNotImplemented)),
	)
	s := legacy.NewServer(listen.ServerCredentials(), opts...)
	nodepb.RegisterPeerServiceServer(s, peerService{m.node.cfg.Content})
	autoscalepb.RegisterTrafficServiceServer(s, trafficServer{machine: m.machine})
	trafficpb.RegisterResponseServiceServer(s, responseServer{machine: m.machine})
	routestatspb.RegisterProxyServiceServer(s, proxyservice.Server{Traffic: m.machine.RouteTraffic, AccessLog: m.machine.AccessLog})
	nodepb.RegisterStandbyServiceServer(s, volumes.StandbyServer{Store: m.machine.Volumes})
	worker.RegisterLeases(s, m.worker)
	nodepb.RegisterVolumeDataServiceServer(s, volumes.Server{Store: m.machine.Volumes})
	systempb.RegisterDiskServiceServer(s, m.machine.Disk)
	recoverypb.RegisterSurvivorServiceServer(s, m.recoveryPeer)
	if m.machine.Repositories != nil {
		nodepb.RegisterRepositoryServiceServer(s, repositoryservice.Server{
			BackupServer: volumes.BackupServer{Store: m.machine.Volumes, Repositories: restic.WithFormer(m.machine.Repositories), Hostname: m.node.cfg.Name},
			Images:       m.machine.ImageArchives,
			Worker:       m.worker,
		})
	}
	if m.node.cfg.ImageService != nil {
		controlpb.RegisterImageServiceServer(s, m.node.cfg.ImageService)
	}
	if m.node.cfg.Local != nil {
		s.RegisterService(localReads(), m.node.cfg.Local)
	}
	if m.node.cfg.Services != nil {
		m.node.cfg.Services(s)
	}
	if m.manager != nil {
		m.manager.Register(s)
		m.guard.register(s)
		whypb.RegisterFindingServiceServer(s, m.manager.Findings())
	}
	return s
}

// peerService adds Ping to the service that serves blobs.
type peerService struct{ nodepb.PeerServiceServer }

// Ping implements nodepb.PeerServiceServer.
func (peerService) Ping(context.Context, *nodepb.PingRequest) (*nodepb.PingResponse, error) {
	return &nodepb.PingResponse{}, nil
}
