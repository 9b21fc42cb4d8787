// Package system lists the items that the cluster stores on its nodes, and prunes those that no
// service needs now or after a rollback.
package system

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/raftstore/state"
)

// nodeTimeout limits a call to one node, which may have to walk large volumes.
const nodeTimeout = 2 * time.Minute

// Server implements SystemService.
type Server struct {
	systempb.UnimplementedSystemServiceServer

	Store once.Store
	// Node opens a connection to the control port of a node.
	Node func(id, addr string) (*grpc.ClientConn, error)
	// NamedImages returns the digests of the images that specs, their histories or tasks reference.
	NamedImages func(*state.State) map[string]bool
}

var _ systempb.SystemServiceServer = (*Server)(nil)

// callNode calls the DiskService of a node. The returned error includes the node's name.
func (s *Server) callNode(ctx context.Context, n *clusterpb.Node, calls func(context.Context, systempb.DiskServiceClient) error) error {
	if !lifecycle.Connected(n) {
		return fmt.Errorf("node %s is not connected", lifecycle.NodeName(n))
	}
	conn, err := s.Node(n.GetId(), n.GetDescription().GetControlAddr())
	if err == nil {
		defer conn.Close()
		ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
		defer cancel()
		err = calls(ctx, systempb.NewDiskServiceClient(conn))
	}
	if err != nil {
		return fmt.Errorf("node %s: %w", lifecycle.NodeName(n), err)
	}
	return nil
}
