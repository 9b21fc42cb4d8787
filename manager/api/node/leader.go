package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/api/lookup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// electionTimeout limits the wait for the new leader, whose election takes a few disk writes.
	electionTimeout = 2 * time.Second
	electionPoll    = 2 * time.Millisecond
)

// LeaderServer implements LeaderService.
type LeaderServer struct {
	quorumpb.UnimplementedLeaderServiceServer

	Store *raftstore.Store
}

// TransferLeadership transfers leadership, unless the current leader already satisfies the request.
func (s *LeaderServer) TransferLeadership(ctx context.Context, r *quorumpb.TransferLeadershipRequest) (*quorumpb.TransferLeadershipResponse, error) {
	st, leader := s.Store.State(), s.Store.ID()
	wanted, err := candidates(st, r)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(wanted, leader) {
		if err := s.Store.TransferLeadership(ctx, wanted...); err != nil {
			return nil, err
		}
		if leader, err = s.awaitLeader(ctx, wanted); err != nil {
			return nil, err
		}
	}
	n, _ := st.Node(leader)
	return &quorumpb.TransferLeadershipResponse{LeaderId: leader, Hostname: n.GetDescription().GetHostname()}, nil
}

// candidates returns the IDs of the managers that are acceptable as the new leader. If err is nil,
// there is at least one.
func candidates(st *state.State, r *quorumpb.TransferLeadershipRequest) (ids []string, err error) {
	if (r.GetTo() == "") == (r.GetFrom() == "") {
		return nil, fmt.Errorf("specify either the node to transfer leadership to, or the node to transfer it from: %w", errdefs.ErrInvalidArgument)
	}
	named, err := lookup.Node(st, cmp.Or(r.GetTo(), r.GetFrom()))
	if err != nil {
		return nil, err
	}
	name := named.GetDescription().GetHostname()
	if r.GetTo() != "" {
		if !mayLead(named) {
			return nil, fmt.Errorf(`node %s is not a voting manager: run "muster node promote %s" first: %w`, name, name, errdefs.ErrFailedPrecondition)
		}
		return []string{named.GetId()}, nil
	}
	for n := range st.Nodes() {
		if n.GetId() != named.GetId() && mayLead(n) {
			ids = append(ids, n.GetId())
		}
	}
	if len(ids) == 0 {
		return nil, fmt.Errorf(`node %s is the only manager: add another with "muster node promote": %w`, name, errdefs.ErrFailedPrecondition)
	}
	return ids, nil
}

func mayLead(n *clusterpb.Node) bool { return role.Votes(n) && role.Desired(n) == role.Manager }

// awaitLeader waits until one of the wanted managers is the leader.
func (s *LeaderServer) awaitLeader(ctx context.Context, wanted []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	for {
		if id, _ := s.Store.Leader(); slices.Contains(wanted, id) {
			return id, nil
		}
		if !wait.Sleep(ctx, electionPoll) {
			return "", fmt.Errorf("the leader has stepped down, but its successor was not elected: %w", errdefs.ErrUnavailable)
		}
	}
}
