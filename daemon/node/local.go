package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/internal/legacy"
	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/manager/api/backup"
	"github.com/muster/muster/manager/api/service"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/forward"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/trouble"
)

// Answers groups the services that a node itself serves to local clients.
type Answers interface {
	nodepb.LocalServiceServer
	controlpb.ImageServiceServer
}

// ServeLocal serves local clients on a listener that only root can reach, until ctx is done. s
// handles the calls that concern the node, and this node's manager handles the rest. Any client
// that can open the socket has full access.
func (n *Node) ServeLocal(ctx context.Context, l net.Listener, s Answers) error {
	select {
	case <-n.resumed: // clients that connect earlier wait until the node has resumed
	case <-ctx.Done():
		return l.Close()
	}
	gate := mtls.Gate{Peer: socket{n}.principal, Users: authz.Guard{Store: n.Store, Forwards: true}, Auditor: n.audit, Version: n.cfg.Version}
	opts := append(rpcerror.ServerOptions(), gate.ServerOptions()...)
	server := legacy.NewServer(listen.ServerCredentials(), append(opts, //nolint:contextcheck // each call has the context of its stream
		grpc.ForceServerCodecV2(forward.Codec()),
		grpc.UnknownServiceHandler(socket{n}.toCluster),
		grpc.MaxRecvMsgSize(call.MaxMessage),
	)...)
	backuppb.RegisterStaleBackupServiceServer(server, &backup.StaleServer{
		Recorded: recoverer{node: n}.recorded, Taker: backup.Taker{Hostname: n.cfg.Name, Version: n.cfg.Version, Log: n.log.With("part", "backups")},
	})
	nodepb.RegisterLocalServiceServer(server, s)
	controlpb.RegisterImageServiceServer(server, s)
	recoverypb.RegisterRecoveryServiceServer(server, recoverer{node: n})
	whypb.RegisterFindingServiceServer(server, findingServer{node: n, local: s})
	registerDocumentFeed(server, n)
	if n.cfg.Services != nil {
		n.cfg.Services(server)
	}
	return listen.Serve(ctx, server, listen.Local(l))
}

// socket is the node's interface for local clients.
type socket struct{ *Node }

// principal returns the caller on the socket: this node's root, or a user that root acts for.
func (n socket) principal(ctx context.Context) (call.Principal, error) {
	p, err := mtls.PeerPrincipal(ctx)
	if err != nil {
		return p, err
	}
	p.Addr = call.UserAddr(ctx) // a unix socket's peer address is meaningless
	// Every call passes through here. Wait for a member restart to finish, so that the node never
	// appears to be outside a cluster.
	m, err := n.member.Await(ctx)
	if err != nil {
		return p, err
	}
	// Check for a halt only after the wait, because the node may halt during the restart.
	if err := n.halted.reject(ctx); err != nil && !mayBeStandalone(ctx) {
		return p, err
	}
	if user, named := call.PersonOf(ctx); named {
		return user, nil
	}
	if m != nil {
		id := m.identity()
		p.NodeID, p.ClusterID = id.NodeID, id.ClusterID
	}
	p.User, err = call.User(ctx)
	return p, err
}

// toCluster forwards a user's cluster request to the node that serves it.
func (n socket) toCluster(srv any, stream grpc.ServerStream) error {
	m, err := n.member.Await(stream.Context())
	if err != nil {
		return err
	}
	if m == nil {
		return n.routeWithoutMember(stream.Context())(srv, stream)
	}
	handler := m.route(errdefs.ErrFailedPrecondition)
	if m.manager == nil {
		handler = m.uplink.Handler(handler)
	}
	return m.failFast(handler)(srv, stream)
}

// LeaderReads returns a function that provides a read-only connection to the manager for one request. The function
// returns nil unless the node is the leader and ctx has root's permissions.
//
// Deprecated: connect to the listener of [Node.ServeLocal].
func LeaderReads(n *Node) func(context.Context) grpc.ClientConnInterface {
	return func(ctx context.Context) grpc.ClientConnInterface {
		m := n.member.Load()
		if m == nil || m.manager == nil || n.halted.err() != nil || call.ActsAsPerson(ctx) {
			return nil
		}
		id := m.identity()
		return m.manager.Reads(ctx, call.Principal{Kind: call.Local, NodeID: id.NodeID, ClusterID: id.ClusterID})
	}
}

func formatAddrs(addrs []string) string {
	if len(addrs) == 0 {
		return "none known"
	}
	return strings.Join(addrs, ", ")
}

// Local implements LocalService.
type Local struct {
	nodepb.UnimplementedLocalServiceServer
	Node *Node
}

// GetStatus returns the status of the node and its cluster membership.
func (l *Local) GetStatus(ctx context.Context, _ *nodepb.GetStatusRequest) (*nodepb.GetStatusResponse, error) {
	resp := &nodepb.GetStatusResponse{
		State:   nodepb.GetStatusResponse_STATE_INACTIVE,
		Version: l.Node.cfg.Version,
	}
	m, err := l.Node.member.Await(ctx)
	resp.Findings = l.Node.findingsOf(l.Node.failuresOf(ctx, trouble.Status))
	for _, f := range resp.GetFindings() {
		resp.Warnings = append(resp.Warnings, f.GetCause())
	}
	if haltErr := l.Node.halted.err(); haltErr != nil {
		resp.State, resp.Err = nodepb.GetStatusResponse_STATE_ERROR, haltErr.Error()
		if call.IsLocked(haltErr) {
			resp.State = nodepb.GetStatusResponse_STATE_LOCKED
		}
		return resp, nil
	}
	if m == nil {
		return resp, err
	}
	id := m.identity()
	resp.State = nodepb.GetStatusResponse_STATE_ACTIVE
	resp.NodeId, resp.ClusterId, resp.Role = id.NodeID, id.ClusterID, m.role()
	resp.NodeAddr = m.settings.Advertise.Addr().String()
	resp.Managers, resp.DataPathEncrypted = m.managers(), m.gossip.encrypted()
	if err := cmp.Or(m.condition(), m.worker.Refusal()); err != nil {
		resp.State, resp.Err = nodepb.GetStatusResponse_STATE_ERROR, err.Error()
	}
	return resp, nil
}

// InitCluster makes this node the first manager of a new cluster.
func (l *Local) InitCluster(ctx context.Context, r *nodepb.InitClusterRequest) (*nodepb.InitClusterResponse, error) {
	defer l.Node.cfg.Troubles.Recheck(ctx, trouble.Any) // the client prints the findings next
	return l.Node.bootstrap(ctx, r)
}

// JoinCluster joins this node to a cluster.
func (l *Local) JoinCluster(ctx context.Context, r *nodepb.JoinClusterRequest) (*nodepb.JoinClusterResponse, error) {
	defer l.Node.cfg.Troubles.Recheck(ctx, trouble.Any) // the client prints the findings next
	return l.Node.join(ctx, r)
}

// MoveNode changes this member's advertised address.
func (l *Local) MoveNode(ctx context.Context, r *nodepb.MoveNodeRequest) (*nodepb.MoveNodeResponse, error) {
	return l.Node.move(ctx, r)
}

// LeaveCluster stops this node's tasks and deletes its cluster state.
func (l *Local) LeaveCluster(ctx context.Context, r *nodepb.LeaveClusterRequest) (*nodepb.LeaveClusterResponse, error) {
	return &nodepb.LeaveClusterResponse{}, l.Node.leave(ctx, r.GetForce())
}

// ResolveImage resolves a tag to a digest. Docker's clients write the result into the spec and cannot
// receive a warning here. If the registry lookup fails, ResolveImage therefore returns an error instead of
// a fallback result. After an error, those clients send the tag without a digest.
func (l *Local) ResolveImage(ctx context.Context, r *nodepb.ResolveImageRequest) (*nodepb.ResolveImageResponse, error) {
	known := state.NewState() // with an empty state, only the registry resolves the tag
	if store := l.Node.Store(); store != nil {
		known = store.State()
	}
	found, err := service.LookUp(ctx, l.Node.cfg.Images, known, r.GetImage(), r.GetRegistryAuth())
	if found.RegistryErr != nil {
		return nil, fmt.Errorf("image %q: %s: %w", r.GetImage(), found.RegistryErr.Error(), errdefs.ErrFailedPrecondition)
	}
	return &nodepb.ResolveImageResponse{Image: found.Image}, err
}
