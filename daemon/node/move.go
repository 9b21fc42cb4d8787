package node

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// move changes the member's advertised address to another address of its host. Tasks and their connections survive, as
// they do across a daemon restart. On failure the member is unchanged.
func (n *Node) move(ctx context.Context, r *nodepb.MoveNodeRequest) (*nodepb.MoveNodeResponse, error) {
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	m := n.member.Load()
	if m == nil {
		return nil, call.WithReason(fmt.Errorf("this node is in no cluster: it has no advertised address to change: %w", errdefs.ErrFailedPrecondition), call.ReasonNoCluster)
	}
	old := m.settings
	next, err := m.settingsAfterMove(r)
	if err != nil {
		return nil, err
	}
	if err := m.checkMove(next, r); err != nil {
		return nil, err
	}
	if n.originalResponds(ctx, old, m.holder.Current()) {
		return nil, copyError(old, m.identity())
	}
	n.log.InfoContext(ctx, "changing this node's address", "from", old.Advertise, "to", next.Advertise, "data_path", next.DataPath)
	again, err := n.restart(ctx, m, func(ctx context.Context) (*member, error) {
		return n.startAtNewAddress(ctx, next, m.holder.Current())
	})
	if err != nil {
		return nil, fmt.Errorf("this node keeps the address %s: %w", old.Advertise, err)
	}
	again.awaitRouting(ctx)
	return &nodepb.MoveNodeResponse{Addr: next.Advertise.String()}, nil
}

// checkMove rejects a move to or from loopback that would make the node unreachable.
func (m *member) checkMove(next address.Settings, r *nodepb.MoveNodeRequest) error {
	if r.GetListenAddr() == "" && next.Listen.Addr().IsLoopback() && next.Advertise.Addr() != next.Listen.Addr() {
		return fmt.Errorf("this node listens on %s only: also change the listen address with --listen-addr: %w", next.Listen, errdefs.ErrInvalidArgument)
	}
	if m.store == nil || !isOnlyMember(m.store) || len(m.worker.Peers()) > 0 {
		return next.CheckShared()
	}
	return nil
}

// settingsAfterMove returns the settings of the member at its new address.
func (m *member) settingsAfterMove(r *nodepb.MoveNodeRequest) (next address.Settings, err error) {
	h, err := m.node.cfg.Network.Host()
	if err != nil {
		return next, err
	}
	listen := r.GetListenAddr()
	if listen == "" {
		listen = m.settings.Listen.String()
	}
	advertise := r.GetAdvertiseAddr()
	if advertise == "" && r.GetDataPathAddr() == "" && m.settings.Advertise.Addr() == m.settings.PublicDataPath {
		advertise = m.settings.PublicDataPath.String() // the host's interfaces do not reveal it
	}
	if next, err = h.Resolve(advertise, listen, r.GetDataPathAddr()); err != nil {
		return next, err
	}
	if err := next.CheckNAT(r.GetDataPathAddr()); err != nil && next.PublicDataPath != m.settings.PublicDataPath {
		return next, err
	}
	next.NoInbound = m.settings.NoInbound && !next.PublicDataPath.IsValid() && next.ListenHost() == ""
	own := m.settings.Advertise.String()
	next.Managers = slices.DeleteFunc(slices.Clone(m.managers()), func(a string) bool { return a == own })
	if remote := r.GetRemoteAddr(); remote != "" {
		next.Managers = append(next.Managers, address.WithPort(remote))
	}
	if m.isManager() {
		next.Managers = append(next.Managers, next.Advertise.String())
	}
	return next, nil
}

// startAtNewAddress starts the member at its new address and registers that address with the cluster.
func (n *Node) startAtNewAddress(ctx context.Context, s address.Settings, credentials *mtls.Credentials) (*member, error) {
	m, err := n.startMember(ctx, s, credentials, origin{})
	if err != nil {
		return nil, err
	}
	if m.manager != nil {
		// Try all managers, including this node, because any of them may be or become the leader. If this node is the
		// only manager, it first needs a moment to elect itself.
		err = m.requestVoterRole(ctx, func() []string { return s.Managers })
	}
	if err == nil {
		err = s.Save(n.cfg.StateDir)
	}
	if err != nil {
		return nil, errors.Join(err, m.stop())
	}
	return m, nil
}

const (
	// addressPeriod is how often a node checks that it still has its address.
	addressPeriod = 15 * time.Second
	// moveRetry is the delay before retrying a failed move. Each failed move restarts the member twice.
	moveRetry = 10 * time.Minute
	// probeTimeout limits each request to another host before a move.
	probeTimeout = 2 * time.Second
)

// addressWatch moves a node whose host has a new address in the same network, and halts a node that turns out to run
// from a copy of another host's state directory.
type addressWatch struct {
	node *Node
	// seen is the new address from the last check. An address must be seen twice in a row.
	seen netip.Addr
}

// check moves the node if necessary and returns the delay until the next check.
func (w *addressWatch) check(ctx context.Context) time.Duration {
	m, before := w.node.member.Load(), w.seen
	w.seen = netip.Addr{}
	if m == nil {
		return addressPeriod
	}
	h, err := w.node.cfg.Network.Host()
	if err != nil || !h.Lost(m.settings) {
		return addressPeriod
	}
	if w.node.originalResponds(ctx, m.settings, m.holder.Current()) {
		if !m.haltCopy(ctx) {
			return moveRetry
		}
		return addressPeriod
	}
	if w.seen, _ = h.Successor(m.settings); !w.seen.IsValid() || w.seen != before || !m.canAnnounce(ctx) {
		return addressPeriod
	}
	to := netip.AddrPortFrom(w.seen, m.settings.Advertise.Port())
	if _, err := w.node.move(ctx, &nodepb.MoveNodeRequest{AdvertiseAddr: to.String()}); err != nil {
		w.node.log.WarnContext(ctx, "cannot announce this node's new address: will retry", "addr", to, "in", moveRetry, "err", err)
		return moveRetry
	}
	return addressPeriod
}

// canAnnounce reports whether there is a leader to notify of a move. On a worker, it always returns true. Without a
// leader, a moving manager would block its local socket while it waited for an election. That is exactly when an
// operator needs the socket.
func (m *member) canAnnounce(ctx context.Context) bool {
	if m.store == nil || m.store.IsLeader() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return m.callManager(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := controlpb.NewClusterServiceClient(conn).GetCluster(ctx, &controlpb.GetClusterRequest{})
		return err
	}) == nil
}
