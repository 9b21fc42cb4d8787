package node

import (
	"context"

	nodepb "github.com/muster/muster/proto/node/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

// findingServer implements FindingService on the socket, whatever the node's role is.
type findingServer struct {
	whypb.UnimplementedFindingServiceServer

	node  *Node
	local nodepb.LocalServiceServer
}

// ListFindings returns the cluster's findings on a manager, and otherwise the node's own.
func (s findingServer) ListFindings(ctx context.Context, r *whypb.ListFindingsRequest) (*whypb.ListFindingsResponse, error) {
	if m := s.node.member.Load(); m != nil && m.manager != nil {
		return m.manager.Findings().ListFindings(ctx, r)
	}
	status, err := s.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	s.node.markSilenced(ctx, status.GetFindings())
	return &whypb.ListFindingsResponse{Findings: status.GetFindings(), NodeOnly: true}, err
}
