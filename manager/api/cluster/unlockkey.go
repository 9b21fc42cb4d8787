package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	replicapb "github.com/muster/muster/proto/replica/v1"
	"github.com/muster/muster/proto/unlockkey"
	"github.com/muster/muster/raftstore/state"
)

// confirmTimeout is how long managers may take to confirm an unlock key.
const confirmTimeout = 5 * time.Second

// GetUnlockKey returns the key that unlocks managers.
func (s *Server) GetUnlockKey(ctx context.Context, r *controlpb.GetUnlockKeyRequest) (*controlpb.GetUnlockKeyResponse, error) {
	st := s.Store.State()
	resp := &controlpb.GetUnlockKeyResponse{Key: st.Secrets().GetUnlockKey(), Version: st.Secrets().GetVersion()}
	if r.GetConfirm() {
		resp.Unconfirmed = s.unconfirmed(ctx, st)
	}
	return resp, nil
}

// RotateUnlockKey replaces the unlock key.
func (s *Server) RotateUnlockKey(ctx context.Context, _ *controlpb.RotateUnlockKeyRequest) (*controlpb.RotateUnlockKeyResponse, error) {
	return once.Write[*controlpb.RotateUnlockKeyResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			c := st.Cluster()
			if !c.GetSpec().GetAutolock() {
				return nil, fmt.Errorf(`cannot rotate because autolock is not turned on: use "muster swarm update --autolock": %w`, errdefs.ErrFailedPrecondition)
			}
			return state.PutLockedClusterSpec(c.GetVersion(), c.GetSpec(), unlockkey.New()), nil
		},
		Answer: func(*state.State, string) (*controlpb.RotateUnlockKeyResponse, error) {
			return &controlpb.RotateUnlockKeyResponse{}, nil
		},
	}.Do(ctx, s.Store)
}

// putSpec returns the change that replaces the cluster spec with the spec in next. The change includes a new unlock key
// if the new spec turns autolock on.
func putSpec(st *state.State, version uint64, next *clusterpb.ClusterSpec) *raftpb.Change {
	if next.GetAutolock() && !st.Cluster().GetSpec().GetAutolock() {
		return state.PutLockedClusterSpec(version, next, unlockkey.New())
	}
	return state.PutClusterSpec(version, next)
}

// unconfirmed returns the names of the managers that fail to confirm the current unlock key.
func (s *Server) unconfirmed(ctx context.Context, st *state.State) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	for n := range st.Nodes() {
		if n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
			continue
		}
		wg.Go(func() {
			if s.awaitLock(ctx, n, st.Secrets().GetVersion()) != nil {
				mu.Lock()
				defer mu.Unlock()
				names = append(names, lifecycle.NodeName(n))
			}
		})
	}
	wg.Wait()
	slices.Sort(names)
	return names
}

func (s *Server) awaitLock(ctx context.Context, n *clusterpb.Node, version uint64) error {
	conn, err := s.Node(n.GetId(), n.GetRaftAddr())
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = replicapb.NewLockServiceClient(conn).AwaitLock(ctx, &replicapb.AwaitLockRequest{Version: version})
	return err
}
