package membership

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/connectivity"

	"github.com/muster/muster/manager/forward"
	memberpb "github.com/muster/muster/proto/member/v1"
)

const (
	// reachTimeout limits the TCP handshake with a new node. Its kernel responds even if the host is overloaded.
	reachTimeout = 5 * time.Second
	// identifyTimeout limits the TLS handshake, which needs the node's daemon.
	identifyTimeout = 15 * time.Second
)

// DialBack tests that this manager reaches the calling node at an address. It verifies the node's certificate, because
// a private address may belong to another host in this manager's network.
func (s *Server) DialBack(ctx context.Context, r *memberpb.DialBackRequest) (*memberpb.DialBackResponse, error) {
	n, err := s.caller(ctx)
	if err != nil {
		return nil, err
	}
	if n.GetDescription() != nil {
		return nil, fmt.Errorf("node %s has already joined: %w", n.GetId(), errdefs.ErrAlreadyExists)
	}
	if _, err := netip.ParseAddrPort(r.GetAddr()); err != nil {
		return nil, fmt.Errorf("node address %.64q: use IP:PORT: %w", r.GetAddr(), errdefs.ErrInvalidArgument)
	}
	if err := s.connect(ctx, r.GetAddr()); err != nil {
		return nil, errdefs.ErrFailedPrecondition.WithMessage(err.Error())
	}
	conn, err := s.Node(n.GetId(), r.GetAddr())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if !forward.Connect(ctx, conn, identifyTimeout) || conn.GetState() != connectivity.Ready {
		return nil, errdefs.ErrFailedPrecondition.WithMessage("the server at that address did not authenticate as this node")
	}
	return &memberpb.DialBackResponse{}, nil
}

// connect tests that addr accepts a TCP connection.
func (s *Server) connect(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	conn, err := s.Dial(ctx, addr)
	if err != nil {
		return err
	}
	return conn.Close()
}
