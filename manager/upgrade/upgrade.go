// Package upgrade finalizes an upgrade: it raises the cluster's state format once all managers can read the new format.
// It runs on the leader.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
	"github.com/muster/muster/raftstore/state"
)

// queryTimeout is the timeout for querying one manager. The manager has to run its installed binary to
// respond.
const queryTimeout = 20 * time.Second

// Store is the part of the replicated store that the server uses.
type Store interface {
	State() *state.State
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Ask queries a node for information about its binary.
type Ask func(context.Context, *clusterpb.Node) (*upgradepb.GetProgramResponse, error)

// AskOver returns an Ask that calls the node's control port.
func AskOver(dial func(id, addr string) (*grpc.ClientConn, error)) Ask {
	return func(ctx context.Context, n *clusterpb.Node) (*upgradepb.GetProgramResponse, error) {
		conn, err := dial(n.GetId(), n.GetDescription().GetControlAddr())
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		return upgradepb.NewProgramServiceClient(conn).GetProgram(ctx, &upgradepb.GetProgramRequest{})
	}
}

// Server implements FormatService.
type Server struct {
	upgradepb.UnimplementedFormatServiceServer

	Store Store
	Ask   Ask
}

// FinalizeUpgrade raises the state format after querying each manager directly. The descriptions in the state are not
// enough, because a manager that is down may have been downgraded since its last report.
func (s *Server) FinalizeUpgrade(ctx context.Context, r *upgradepb.FinalizeUpgradeRequest) (*upgradepb.FinalizeUpgradeResponse, error) {
	st := s.Store.State()
	resp := &upgradepb.FinalizeUpgradeResponse{OldFormat: format.Of(st.Cluster()), NewFormat: format.Newest}
	if resp.GetOldFormat() == format.Newest {
		return resp, nil
	}
	var readers []string
	for n := range st.Nodes() {
		if n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
			continue
		}
		if err := checkReader(s.Ask(ctx, n)); err != nil {
			return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("every manager must read state format %d, but %s (%s) %v",
				format.Newest, n.GetDescription().GetHostname(), n.GetId(), err))
		}
		readers = append(readers, n.GetId())
	}
	if r.GetDryRun() {
		return resp, nil
	}
	return resp, s.Store.Propose(ctx, state.RaiseFormat(format.Newest, readers))
}

// checkReader returns an error if a manager's response shows that the manager cannot read the newest format, now or
// after its next restart. The error text has no subject, because the caller appends it to the manager's name.
func checkReader(p *upgradepb.GetProgramResponse, err error) error {
	switch {
	case err != nil && !call.IsUnknownMethod(err):
		return fmt.Errorf("does not respond (%w): start it or remove it", err)
	case p.GetRunning().GetMaxFormat() < format.Newest:
		return errors.New(`runs an older version: run "muster swarm upgrade" first`)
	case p.GetInstalled() == nil:
		return fmt.Errorf("could not restart: %s", p.GetInstalledError())
	case p.GetInstalled().GetMaxFormat() < format.Newest:
		return fmt.Errorf("has version %s installed: install %s there", p.GetInstalled().GetVersion(), p.GetRunning().GetVersion())
	}
	return nil
}
