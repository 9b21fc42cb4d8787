package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/daemon/address"
	"github.com/muster/muster/cli/daemon/auditlog"
	"github.com/muster/muster/cli/daemon/connect"
	"github.com/muster/muster/cli/daemon/keystore"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/manager/divergence"
	"github.com/muster/muster/manager/founding"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore"
)

// Node is one node, in a cluster or not yet.
type Node struct {
	cfg   Config
	log   *slog.Logger
	peers *connect.Peers
	audit *auditlog.Recorder

	// changing holds a token while the node founds, joins or leaves a cluster.
	changing chan struct{}
	member   membership // nil while in no cluster
	halted   halted
	// recovered is for the member that a recovery starts. It belongs to who holds the token.
	recovered *raftstore.Recovered
	// resumed is closed once the node is the member that it was. No command is
	// answered before: it would be told that the node is in no cluster.
	resumed chan struct{}
	// failed receives why a member ended that nobody stopped.
	failed chan error
	// roleChanged holds a token once the member has a certificate of another role.
	roleChanged chan struct{}
	// superseded holds a token once a manager has been told of a recovery without it.
	superseded chan struct{}
}

// New returns a node that does nothing until it is run.
func New(cfg Config) *Node {
	cfg.keys = keystore.New(cfg.identityDir())
	n := &Node{
		cfg: cfg, log: cfg.Log, peers: &connect.Peers{Dial: cfg.Network.Dial},
		changing: make(chan struct{}, 1), resumed: make(chan struct{}), failed: make(chan error, 1),
		roleChanged: make(chan struct{}, 1), superseded: make(chan struct{}, 1),
	}
	n.audit = newRecorder(n)
	return n
}

// Run resumes the membership found in the state directory, and keeps whatever
// membership there is until ctx is done. Containers run on. It fails when the
// node can no longer be the member that it is.
func (n *Node) Run(ctx context.Context) error {
	defer n.audit.Start(ctx)()
	if err := n.resume(ctx); err != nil {
		return err
	}
	close(n.resumed)
	var err error
	addresses, look := addressWatch{node: n}, time.NewTimer(addressPeriod)
	defer look.Stop()
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case err = <-n.failed:
		case <-n.roleChanged:
			n.changeRole(ctx)
		case <-n.superseded:
			stepAside(ctx, n)
		case <-look.C:
			look.Reset(addresses.look(ctx))
		}
	}
	n.changing <- struct{}{} // for good: no new membership begins
	n.member.stopping.Store(true)
	if m := n.member.Swap(nil); m != nil {
		err = errors.Join(err, m.stop())
	}
	return err
}

// Evacuate has the cluster move or stop this node's tasks, since the machine
// shuts down, and waits until none runs here, or ctx is done. Nothing else
// changes: started again, the node takes tasks as before.
func (n *Node) Evacuate(ctx context.Context) error {
	if m := n.member.Load(); m != nil {
		return m.worker.Evacuate(ctx)
	}
	return nil
}

// Peer returns a client of the node at addr, for content that it holds.
func (n *Node) Peer(addr string) (nodepb.PeerServiceClient, error) { return n.peers.Node(addr) }

// Resumed is closed once the node is the member that it was, if it was one.
func (n *Node) Resumed() <-chan struct{} { return n.resumed }

// Store is this node's member of the replicated store, for tests that look at
// the cluster from inside; nil while the node is no manager.
func (n *Node) Store() *raftstore.Store {
	if m := n.member.Load(); m != nil {
		return m.store
	}
	return nil
}

// begin waits until no other change of membership is under way. The change
// ends with the function it returns.
func (n *Node) begin(ctx context.Context) (end func(), err error) {
	select {
	case n.changing <- struct{}{}:
		return func() { <-n.changing }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// resume makes the node the member that it was, unless it is locked or has halted.
func (n *Node) resume(ctx context.Context) error {
	end, err := n.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	err = n.load(ctx, "")
	if call.IsLocked(err) || call.IsHalted(err) || errors.Is(err, errCopy) {
		n.log.WarnContext(ctx, "this node does not take part", "err", err)
		n.halted.set(err)
		return nil
	}
	return err
}

// load starts the member that the state directory holds, if it holds one.
func (n *Node) load(ctx context.Context, unlockKey string) error {
	credentials, err := n.cfg.keys.Load(unlockKey)
	if errdefs.IsNotFound(err) {
		if err := n.cfg.mustHaveLostNothing(); err != nil {
			return err
		}
		// What a founding, join or restore that broke off has left is of no use.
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
	if err := refuseCopy(ctx, n, s, credentials); err != nil {
		return err
	}
	m, err := n.startMember(ctx, s, credentials, nil)
	if err != nil {
		return n.cfg.keys.Explain(err)
	}
	n.member.Store(m)
	return nil
}

// origin is where a new member's state comes from. Without founding and restore, that is
// from other managers.
type origin struct {
	// format is the state format of the cluster.
	format   uint32
	founding *founding.Founding
	// restore writes the raft directory.
	restore func() error
	// unlockKey locks the node's keys from the start, unless it is empty.
	unlockKey string
}

// become makes the node a member with new credentials. The credentials are
// saved last: a node without them is none. On an error nothing is left.
func (n *Node) become(ctx context.Context, s address.Settings, credentials *mtls.Credentials, from origin) (err error) {
	if err := n.cfg.wipe(); err != nil {
		return err
	}
	var m *member
	defer func() {
		if err == nil {
			return
		}
		if m != nil {
			err = errors.Join(err, m.stop())
		}
		err = errors.Join(err, n.cfg.wipe())
	}()
	if err := n.cfg.prepare(from); err != nil {
		return err
	}
	// The member outlives the request that begins it.
	if m, err = n.startMember(context.WithoutCancel(ctx), s, credentials, from.founding); err != nil {
		return err
	}
	// Before a manager gets its vote: the quorum must not depend on a node that is wiped again.
	if from.restore == nil {
		if err := m.awaitRegistration(context.WithoutCancel(ctx)); err != nil {
			return err
		}
	}
	if m.store != nil && from.founding == nil && from.restore == nil {
		if err := m.askForVote(context.WithoutCancel(ctx), m.others); err != nil {
			return err
		}
	}
	if err := s.Save(n.cfg.StateDir); err != nil {
		return err
	}
	if err := n.cfg.keys.SaveCredentials(m.holder.Current()); err != nil {
		return err
	}
	if err := n.cfg.unmarkUnfinished(); err != nil {
		return err
	}
	n.member.Store(m)
	if from.restore == nil { // else there is no leader yet
		m.awaitRouting(ctx)
	}
	return nil
}

// mustBeAlone refuses to found or join when this node is a member already.
func (n *Node) mustBeAlone() error {
	if m := n.member.Load(); m != nil {
		return fmt.Errorf("this node is part of cluster %s already: run \"muster swarm leave\" first: %w",
			m.identity().ClusterID, errdefs.ErrFailedPrecondition)
	}
	return n.halted.err()
}
