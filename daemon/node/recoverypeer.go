package node

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/repeat"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/raftstore"
)

// recoveryPeer implements SurvivorService, the member's side of a recovery run by another node. See
// manager/recovery/DESIGN.md.
type recoveryPeer struct {
	recoverypb.UnimplementedSurvivorServiceServer

	member    *member
	notice    atomic.Pointer[recovery.Notice]
	announced wait.Signal // signals the worker to look for other managers
	// moved has the managers' addresses from AnnounceAddresses, until a session delivers the cluster's own list.
	moved    atomic.Pointer[[]string]
	declined repeat.Filter // limits the log lines about announced addresses that are ignored

	mu      sync.Mutex // held while a notice is saved
	stopped bool
}

// newRecoveryPeer reads the last recovery notice and discards the raft log if the notice marks the log as outdated.
func newRecoveryPeer(m *member) (*recoveryPeer, error) {
	cfg := &m.node.cfg
	notice, err := recovery.ReadNotice(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	if notice.Outdated {
		store := cfg.raft("")
		if err := store.Wipe(); err != nil {
			return nil, fmt.Errorf("discard the log from before the cluster was recovered: %w", err)
		}
		notice.Outdated = false
		if err := notice.Save(cfg.StateDir); err != nil {
			return nil, err
		}
	}
	s := &recoveryPeer{member: m, announced: wait.NewSignal()}
	s.notice.Store(&notice)
	return s, nil
}

// stop prevents further notices from being saved, because the directory now belongs to the next
// member.
func (s *recoveryPeer) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
}

// epoch returns the epoch of the latest recovery known to this node from any source.
func (s *recoveryPeer) epoch() uint64 {
	settings, _ := s.member.gossip.last()
	epoch := max(s.notice.Load().Epoch, settings.GetEpoch())
	if store := s.member.store; store != nil {
		epoch = max(epoch, store.State().Cluster().GetRecovery().GetEpoch())
	}
	return epoch
}

// recovery implements [worker.Config.Recovery].
func (s *recoveryPeer) recovery() (epoch uint64, managers []string) {
	managers = s.notice.Load().Managers
	if moved := s.moved.Load(); moved != nil {
		managers = slices.Concat(*moved, managers)
	}
	return s.epoch(), managers
}

// acceptsRaft reports whether to accept raft traffic from a manager. It rejects a manager that may
// still lead or vote with a log from before the last recovery.
func (s *recoveryPeer) acceptsRaft(nodeID string) bool {
	store, epoch := s.member.store, s.epoch()
	if settings, _ := s.member.gossip.last(); epoch == 0 || settings.GetEpoch() == epoch && slices.Contains(settings.GetManagerIds(), nodeID) {
		return true
	}
	if index, _ := raftstore.LastEntry(store); index < epoch { // our member list predates the recovery
		return false
	}
	return slices.ContainsFunc(store.Members(), func(m raftstore.Member) bool { return m.ID == nodeID }) || !recovery.Untold(store.State(), nodeID)
}

// progress returns this node's recovery epoch and log position.
func (s *recoveryPeer) progress() *recoverypb.ProbeResponse {
	m := s.member
	r := &recoverypb.ProbeResponse{Epoch: s.epoch(), Index: m.machine.Plane.Index()}
	if m.store != nil {
		leader, _ := m.store.Leader()
		r.Index, r.Term = raftstore.LastEntry(m.store)
		r.HasLeader = leader != ""
	}
	return r
}

// Probe implements SurvivorService.
func (s *recoveryPeer) Probe(_ context.Context, req *recoverypb.ProbeRequest) (*recoverypb.ProbeResponse, error) {
	m, r := s.member, s.progress()
	settings, _ := m.gossip.last()
	r.RemovedNodes, r.Tasks = settings.GetRemovedNodes(), make(map[string]string)
	for _, p := range m.worker.Peers() {
		if p.GetIndex() > req.GetLastNodeIndex() {
			r.NewerNodes = append(r.NewerNodes, &clusterpb.FormerNode{
				Id: p.GetId(), Hostname: p.GetHostname(), Addr: p.GetControlAddr(), Manager: slices.Contains(settings.GetManagerIds(), p.GetId()),
			})
		}
	}
	for t, status := range m.worker.Observed {
		if !lifecycle.Ended(status.GetState()) {
			r.Tasks[t.GetId()] = t.GetServiceName()
		}
	}
	stored, _ := m.machine.Volumes.Held() // on failure, the node's next report has the choices
	r.Volumes = slices.DeleteFunc(stored, func(v *clusterpb.NodeVolume) bool { return v.GetChoice() == nil })
	return r, nil
}

// ListLoggedEvents implements SurvivorService.
func (s *recoveryPeer) ListLoggedEvents(_ context.Context, req *recoverypb.ListLoggedEventsRequest) (*recoverypb.ListLoggedEventsResponse, error) {
	if s.member.store == nil {
		return nil, call.WithReason(fmt.Errorf("this node is a worker, which has no log: %w", errdefs.ErrFailedPrecondition), call.ReasonOnWorker)
	}
	events, err := raftstore.RecordedEvents(s.member.store, req.GetAfter())
	events = slices.DeleteFunc(events, func(e *eventspb.Event) bool { // their loss is not that of a user's change
		return slices.Contains([]string{event.Task, event.Audit, event.Finding}, e.GetType()) || e.GetAction() == event.Leader
	})
	return &recoverypb.ListLoggedEventsResponse{Events: events[max(0, len(events)-recovery.MaxEvents):]}, err
}

// maxAnnounced is the maximum number of managers in an announcement.
const maxAnnounced = 100

// isManagerList reports whether an announcement has valid addresses, and not too many.
func isManagerList(addrs []string) bool {
	malformed := func(addr string) bool { _, err := netip.ParseAddrPort(addr); return err != nil }
	return len(addrs) <= maxAnnounced && !slices.ContainsFunc(addrs, malformed)
}

// Announce implements SurvivorService.
func (s *recoveryPeer) Announce(ctx context.Context, req *recoverypb.AnnounceRequest) (*recoverypb.AnnounceResponse, error) {
	if req.GetEpoch() == 0 || !isManagerList(req.GetManagers()) {
		return nil, fmt.Errorf("an announcement must contain an epoch and the IP:PORT of at most %d managers: %w", maxAnnounced, errdefs.ErrInvalidArgument)
	}
	m, notice := s.member, recovery.Notice{Epoch: req.GetEpoch(), At: req.GetAt().AsTime(), Managers: req.GetManagers()}
	if m.store != nil {
		index, _ := raftstore.LastEntry(m.store)
		// A removed manager keeps its log until it leaves the cluster, because the operator has not requested that the
		// log be discarded.
		notice.Removed = req.GetRemoved() && index < notice.Epoch
		notice.Outdated = !req.GetRemoved() && 0 < index && index < notice.Epoch
	}
	if err := s.keep(notice); err != nil {
		return nil, err
	}
	m.log.InfoContext(ctx, "the cluster was recovered", "at", notice.At, "epoch", notice.Epoch, "managers", notice.Managers)
	if settings, _ := m.gossip.last(); settings.GetEpoch() < notice.Epoch {
		s.announced.Notify()
	}
	if notice.Outdated || notice.Removed {
		m.node.superseded.Notify()
	}
	if notice.Outdated {
		return nil, fmt.Errorf("this former manager is discarding its log: %w", errdefs.ErrUnavailable)
	}
	return &recoverypb.AnnounceResponse{}, nil
}

// keep saves a notice, unless this node has seen a later epoch.
func (s *recoveryPeer) keep(notice recovery.Notice) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return fmt.Errorf("this node is restarting or stopping: %w", errdefs.ErrUnavailable)
	}
	if known := s.epoch(); known > notice.Epoch {
		return fmt.Errorf("this node follows a later recovery (epoch %d, not %d): %w", known, notice.Epoch, errdefs.ErrFailedPrecondition)
	}
	if err := notice.Save(s.member.node.cfg.StateDir); err != nil {
		return err
	}
	s.notice.Store(&notice)
	return nil
}

// leaveRaftGroup removes a former manager from its raft group. The member restarts with an empty log, like a newly
// promoted node. If the recovery removed the node from the cluster, the member halts instead. The notice is on disk, so
// a daemon that crashes meanwhile completes this step on its next start.
func (n *Node) leaveRaftGroup(ctx context.Context) {
	end, err := n.begin(ctx)
	if err != nil {
		return
	}
	defer end()
	m := n.member.Load()
	if m == nil {
		return
	}
	switch notice := m.recoveryPeer.notice.Load(); {
	case notice.Removed:
		n.log.ErrorContext(ctx, "halting this manager", "err", notice.Refusal())
		n.halted.set(notice.Refusal())
		n.member.Store(nil)
		err = m.stop()
	case notice.Outdated:
		n.log.WarnContext(ctx, "the cluster was recovered without this manager: discarding the raft log and rejoining", "at", notice.At)
		_, err = n.restart(ctx, m, m.startAgain)
	}
	if err != nil {
		n.log.ErrorContext(ctx, "error while halting or rejoining after a recovery", "err", err)
	}
}
