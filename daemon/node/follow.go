package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/connectivity"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/proto/call"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

// restartGrace is how long a node that has lost its session waits for the managers at the stored addresses.
const restartGrace = 30 * time.Second

// AnnounceAddresses implements SurvivorService. The addresses are only candidates for the next session, which
// authenticates the manager as usual. They are not saved, because the leader repeats the call until the node connects.
func (s *recoveryPeer) AnnounceAddresses(ctx context.Context, req *recoverypb.AnnounceAddressesRequest) (*recoverypb.AnnounceAddressesResponse, error) {
	m, announced := s.member, req.GetManagers()
	if !isManagerList(announced) {
		return nil, fmt.Errorf("an announcement must contain the IP:PORT of at most %d managers: %w", maxAnnounced, errdefs.ErrInvalidArgument)
	}
	stored := m.managers()
	isNew := func(addr string) bool { return !slices.Contains(stored, addr) }
	if !slices.ContainsFunc(announced, isNew) {
		return &recoverypb.AnnounceAddressesResponse{}, nil
	}
	if err := s.checkSuccessor(ctx, req.GetIndex(), stored); err != nil {
		if _, due := s.declined.Pass(call.From(ctx).NodeID); due {
			m.log.WarnContext(ctx, "ignoring the addresses that a manager has announced", "managers", announced, "err", err)
		}
		return nil, err
	}
	if previous := s.moved.Swap(&announced); previous == nil || !slices.Equal(*previous, announced) {
		m.log.InfoContext(ctx, "the managers' addresses have changed", "from", stored, "to", announced)
	}
	return &recoverypb.AnnounceAddressesResponse{}, nil
}

// checkSuccessor returns an error unless a manager that has sent at most index may replace the managers at the
// stored addresses. A copy of a sole manager's disk leads too, and must not take nodes from the original.
func (s *recoveryPeer) checkSuccessor(ctx context.Context, index uint64, stored []string) error {
	if seen := s.highestIndex(); index < seen {
		return fmt.Errorf("the manager's state is outdated (index %d, but this node has seen %d): %w", index, seen, errdefs.ErrFailedPrecondition)
	}
	m := s.member
	if m.worker.DisconnectedFor() == 0 || m.reachesOtherManager(ctx, stored) {
		return fmt.Errorf("this node still reaches a manager (%s): %w", formatAddrs(stored), errdefs.ErrFailedPrecondition)
	}
	if m.awaitsRestart() {
		return fmt.Errorf("this node waits %v for a manager to restart (%s): %w", restartGrace, formatAddrs(stored), errdefs.ErrFailedPrecondition)
	}
	return ctx.Err() // an interrupted test proves nothing
}

// awaitsRestart reports whether the node has lost a session so recently that its manager may only be restarting. A
// daemon that has had no session does not wait, because its writers start after 15 s without a leader.
func (m *member) awaitsRestart() bool {
	select {
	case <-m.worker.Routing():
		return m.worker.DisconnectedFor() < restartGrace
	default:
		return false
	}
}

// highestIndex returns the highest log index that this node has evidence of. After a restart, a worker has only the
// indexes in its saved tasks, and the epoch, which is an index too.
func (s *recoveryPeer) highestIndex() uint64 {
	progress := s.progress()
	index := max(progress.GetEpoch(), progress.GetIndex())
	for t := range s.member.worker.Observed {
		index = max(index, t.GetDesiredIndex())
	}
	return index
}

// reachesOtherManager reports whether another node authenticates as a manager at one of the addresses.
func (m *member) reachesOtherManager(ctx context.Context, addrs []string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	own, results := m.settings.Advertise.String(), make(chan bool, len(addrs))
	for _, addr := range addrs {
		go func() { results <- addr != own && m.reachesManager(ctx, addr) }()
	}
	for range addrs {
		if <-results {
			return true
		}
	}
	return false
}

func (m *member) reachesManager(ctx context.Context, addr string) bool {
	conn, err := m.connect.To(addr, mtls.AnyManager())
	if err != nil {
		return false
	}
	defer conn.Close()
	return forward.Connect(ctx, conn, probeTimeout) && conn.GetState() == connectivity.Ready
}
