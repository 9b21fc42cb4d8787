package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/daemon/auditlog"
	"github.com/muster/muster/daemon/connect"
	"github.com/muster/muster/daemon/keystore"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/divergence"
	"github.com/muster/muster/manager/forward"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/worker/trouble"
)

// Node is one node, which may or may not be in a cluster.
type Node struct {
	cfg   Config
	log   *slog.Logger
	peers *connect.Peers
	audit *auditlog.Recorder
	// isolation has the findings that only this node shows; cfg.Troubles has the others.
	isolation *trouble.Watch
	// standalone serves the calls for standalone containers. It is set before resumed is closed, and may stay nil.
	standalone *forward.Inside
	relayed    chan net.Listener // see RelayedListeners

	// changing holds a token during any membership change, such as a bootstrap, join, leave, move or role change.
	changing chan struct{}
	member   membership // nil while not in a cluster
	halted   haltState
	// recovered is passed to the member that a recovery starts. Only the goroutine that holds the token in n.changing
	// may access it.
	recovered *raftstore.Recovered
	// resumed is closed once the node has resumed its previous membership. No command is served
	// before then, because the node would appear not to be in a cluster.
	resumed chan struct{}
	// failed receives the error of a member that exited unexpectedly.
	failed chan error
	// roleChanged is signaled when the member gets a certificate for a different role.
	roleChanged wait.Signal
	// superseded is signaled when a manager is notified of a recovery that excluded it.
	superseded wait.Signal
}

// New returns a node that does nothing until it is run.
func New(cfg Config) *Node {
	cfg.keys = keystore.New(cfg.identityDir())
	cfg.Troubles = cmp.Or(cfg.Troubles, trouble.New(cfg.Log))
	n := &Node{
		cfg: cfg, log: cfg.Log, peers: &connect.Peers{Dial: cfg.Network.Dial},
		changing: make(chan struct{}, 1), resumed: make(chan struct{}), failed: make(chan error, 1),
		roleChanged: wait.NewSignal(), superseded: wait.NewSignal(), relayed: make(chan net.Listener),
	}
	n.audit = newRecorder(n)
	n.isolation = newIsolationWatch(n)
	return n
}

// Run resumes the membership stored in the state directory and maintains the current membership until ctx is done.
// Containers keep running afterward. Run returns an error if the node can no longer run its member (its cluster
// components).
func (n *Node) Run(ctx context.Context) (err error) {
	defer n.audit.Start(ctx)()
	stopStandalone, err := n.serveStandalone(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopStandalone()) }()
	if err := n.resume(ctx); err != nil {
		return err
	}
	defer n.startChecks(ctx)()
	close(n.resumed)
	addresses, check := addressWatch{node: n}, time.NewTimer(addressPeriod)
	defer check.Stop()
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case err = <-n.failed:
		case <-n.roleChanged:
			n.changeRole(ctx)
		case <-n.superseded:
			n.leaveRaftGroup(ctx)
		case <-check.C:
			check.Reset(addresses.check(ctx))
		}
	}
	n.changing <- struct{}{} // never released, so no new membership can start
	n.member.stopping.Store(true)
	if m := n.member.Swap(nil); m != nil {
		err = errors.Join(err, m.stop())
	}
	return err
}

// Evacuate requests that the cluster move or stop this node's tasks because the host is shutting down. It waits until
// no tasks run here or ctx is done. Nothing else changes: after a restart the node accepts tasks as before.
func (n *Node) Evacuate(ctx context.Context) error {
	if m := n.member.Load(); m != nil {
		return m.worker.Evacuate(ctx)
	}
	return nil
}

// Peer returns a client for fetching content from the node at addr.
func (n *Node) Peer(addr string) (nodepb.PeerServiceClient, error) { return n.peers.Node(addr) }

// Resumed returns a channel that is closed once the node has resumed its previous membership, if
// any.
func (n *Node) Resumed() <-chan struct{} { return n.resumed }

// Store returns this node's replica of the store, or nil if the node is not running as a manager.
func (n *Node) Store() *raftstore.Store {
	if m := n.member.Load(); m != nil {
		return m.store
	}
	return nil
}

// begin waits until no other membership change is in progress and starts a new one. Call end to
// finish it.
func (n *Node) begin(ctx context.Context) (end func(), err error) {
	select {
	case n.changing <- struct{}{}:
		return func() { <-n.changing }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// resume resumes the node's previous membership, unless the node is locked or halted.
func (n *Node) resume(ctx context.Context) error {
	end, err := n.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	err = n.load(ctx, "")
	if call.IsLocked(err) || call.IsHalted(err) || errors.Is(err, errCopy) {
		n.log.WarnContext(ctx, "this node is not participating in the cluster", "err", err)
		n.halted.set(err)
		return nil
	}
	return err
}

// load starts the member stored in the state directory, if there is one.
func (n *Node) load(ctx context.Context, unlockKey string) error {
	credentials, err := n.cfg.keys.Load(unlockKey)
	if manager, ok := n.cfg.unfinished(); ok {
		c := candidate{node: n, credentials: credentials, from: origin{manager: manager}, started: true}
		n.log.WarnContext(ctx, "undoing an interrupted init, join or restore")
		if err := c.undo(ctx); err != nil {
			n.log.WarnContext(ctx, "cannot undo all of its changes", "err", err)
		}
		return nil
	}
	if errdefs.IsNotFound(err) {
		if err := n.cfg.checkNoOrphanedState(); err != nil {
			return err
		}
		// Discard the leftovers of an interrupted leave.
		return n.cfg.wipe()
	}
	notice, noticeErr := recovery.ReadNotice(n.cfg.StateDir)
	if err := cmp.Or(divergence.Check(n.cfg.StateDir), notice.Refusal(), noticeErr, err); err != nil {
		return err
	}
	if err := n.cfg.unmarkUnfinished(); err != nil {
		return err
	}
	s, err := address.Load(n.cfg.StateDir)
	if err != nil {
		return err
	}
	if err := n.rejectCopy(ctx, s, credentials); err != nil {
		return err
	}
	m, err := n.startMember(ctx, s, credentials, origin{})
	if err != nil {
		return n.cfg.keys.Explain(err)
	}
	n.member.Store(m)
	return nil
}

// checkNotMember rejects a bootstrap or join if this node is already a member.
func (n *Node) checkNotMember() error {
	if m := n.member.Load(); m != nil {
		return fmt.Errorf("this node is already part of cluster %s: run \"muster swarm leave\" first: %w",
			m.identity().ClusterID, errdefs.ErrFailedPrecondition)
	}
	return n.halted.err()
}
