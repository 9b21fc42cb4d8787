package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/proto/call"
	containerspb "github.com/muster/muster/proto/containers/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/worker/containers"
	"github.com/muster/muster/worker/inside"
)

// Standalone holds the servers for the containers that belong to the node. They run as long as the node does, so
// their calls survive a change of membership.
type Standalone struct {
	Containers *containers.Server
	Inside     *inside.Server
	// Verify repairs the node's images; may be nil.
	Verify controlpb.VerifyServiceServer
}

// serveStandalone starts the in-process server for standalone containers, if the node supports them.
func (n *Node) serveStandalone(ctx context.Context) (stop func() error, err error) {
	servers := n.cfg.Standalone
	if servers == nil {
		return func() error { return nil }, nil
	}
	n.standalone, err = forward.NewInside(func(s grpc.ServiceRegistrar) {
		containerspb.RegisterContainerServiceServer(s, servers.Containers)
		insidepb.RegisterInsideServiceServer(s, servers.Inside)
		insidepb.RegisterFinderServiceServer(s, standaloneFinder{
			FinderServiceServer: noTasks{node: n}, servers: servers, locator: servers.Containers, cluster: noTasks{node: n},
		})
		if servers.Verify != nil {
			controlpb.RegisterVerifyServiceServer(s, servers.Verify)
		}
	}, nil, nil)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var g errgroup.Group
	g.Go(func() error { return n.standalone.Run(ctx) })
	g.Go(func() error { return servers.Inside.Run(ctx) })
	return func() error {
		cancel()
		return g.Wait()
	}, nil
}

// mayBeStandalone reports whether the method of the call in ctx can concern a standalone container.
func mayBeStandalone(ctx context.Context) bool {
	method, _ := grpc.Method(ctx)
	return slices.ContainsFunc([]string{"/standalone.v1.", "/containers.v1.", "/inside.v1.", "/control.v1.VerifyService/"}, func(prefix string) bool {
		return strings.HasPrefix(method, prefix)
	})
}

// isStandalone reports whether the first request of a call refers to a standalone container, to a session in one, or
// to the node's images.
func isStandalone(request proto.Message) bool {
	switch r := request.(type) {
	case *controlpb.VerifyImagesRequest:
		return true
	case *insidepb.OpenSessionRequest:
		return id.IsStandalone(r.GetStart().GetContainerId())
	case *insidepb.PauseTaskRequest:
		return id.IsStandalone(r.GetTaskId())
	case interface{ GetSessionId() string }:
		return id.IsStandalone(r.GetSessionId())
	case interface{ GetContainerId() string }:
		return id.IsStandalone(r.GetContainerId())
	}
	return false
}

// selectServer returns a function that routes each call to either the member's server or the server for standalone
// containers. It returns nil if the node has only the member's server. The member serves lists and name lookups,
// because they cover tasks too.
func (m *member) selectServer() func(proto.Message) (*grpc.ClientConn, error) {
	if m.node.standalone == nil {
		return nil
	}
	return func(request proto.Message) (*grpc.ClientConn, error) {
		if isStandalone(request) {
			return m.node.standalone.Conn, nil
		}
		return m.targets.Conn, nil
	}
}

// errNoMember returns the reason why the node cannot serve a call that needs a cluster.
func (n *Node) errNoMember() error { return cmp.Or(n.halted.err(), call.ErrNoCluster()) }

// routeWithoutMember returns the handler for the calls to a node that is locked, halted or in no cluster.
func (n *Node) routeWithoutMember(ctx context.Context) grpc.StreamHandler {
	reject := func(any, grpc.ServerStream) error { return n.errNoMember() }
	if n.standalone == nil || !mayBeStandalone(ctx) {
		return reject
	}
	// The node has no ID now, but the caller may address it by its former ID. Treat any target as this node.
	return forward.Relay{Self: call.Target(ctx), Select: func(request proto.Message) (*grpc.ClientConn, error) {
		switch request.(type) {
		case *containerspb.ListContainersRequest, *containerspb.LocateContainerRequest, *insidepb.FindContainerRequest, *insidepb.ResolveTargetsRequest:
			if call.Target(ctx) == "" {
				return n.standalone.Conn, nil
			}
		}
		if !isStandalone(request) {
			return nil, n.errNoMember()
		}
		return n.standalone.Conn, nil
	}}.Handler(reject) //nolint:contextcheck // each call has the context of its stream
}
