package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/address"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager"
	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	nodepb "github.com/muster/muster/proto/node/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/backup"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/volumes"
)

// recoverer implements RecoveryService. See manager/recovery/DESIGN.md.
type recoverer struct {
	recoverypb.UnimplementedRecoveryServiceServer
	node *Node
}

// Recover makes this manager the only manager, with all the state on its disk.
func (r recoverer) Recover(ctx context.Context, req *recoverypb.RecoverRequest) (*recoverypb.RecoverResponse, error) {
	end, err := r.node.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	return r.recover(ctx, req)
}

// forceNewCluster handles Docker's form of a forced recovery request. The caller must have called
// begin.
func (r recoverer) forceNewCluster(ctx context.Context, req *nodepb.InitClusterRequest) (*nodepb.InitClusterResponse, error) {
	done, err := r.recover(ctx, &recoverypb.RecoverRequest{
		AdvertiseAddr: req.GetAdvertiseAddr(), ListenAddr: req.GetListenAddr(), DataPathAddr: req.GetDataPathAddr(), Force: true,
	})
	if err != nil {
		return nil, err
	}
	m := r.node.member.Load()
	st := m.store.State()
	return initResponse(m.settings, done.GetNodeId(), st.Cluster().GetRootCa(), st.Secrets())
}

func (r recoverer) recover(ctx context.Context, req *recoverypb.RecoverRequest) (*recoverypb.RecoverResponse, error) {
	n, m := r.node, r.node.member.Load()
	if m == nil || m.store == nil {
		return nil, fmt.Errorf(`recovery requires a manager's state, and this node is not a manager: run it on a manager, or use "muster swarm restore": %w`,
			errdefs.ErrFailedPrecondition)
	}
	s, err := m.recoveredSettings(ctx, req)
	if err != nil {
		return nil, err
	}
	st, err := raftstore.Recorded(m.store)
	if err != nil {
		return nil, err
	}
	c := recoveryCase(m.identity().NodeID, s)
	c.Found = recovery.Survey(ctx, st, c.Self, m.connect.Node)
	c.Own, c.Members = m.recoveryPeer.progress(), m.store.Members()
	plan, err := r.preview(ctx, st, c, m.connect.Node, req)
	if err != nil || req.GetDryRun() {
		return &recoverypb.RecoverResponse{Preview: plan.Preview}, err
	}
	again, err := n.restart(ctx, m, func(ctx context.Context) (*member, error) {
		if err := r.rewrite(ctx, c, m.settings, s); err != nil {
			return nil, err
		}
		return n.startMember(ctx, s, m.holder.Current(), origin{})
	})
	if err != nil {
		return nil, err
	}
	if err := again.awaitRecovered(ctx); err != nil {
		return nil, err
	}
	again.awaitRouting(ctx)
	return &recoverypb.RecoverResponse{Preview: plan.Preview, NodeId: c.Self}, nil
}

// recoveredSettings returns the member's settings with the requested addresses, or else the host's
// current addresses.
func (m *member) recoveredSettings(ctx context.Context, req *recoverypb.RecoverRequest) (address.Settings, error) {
	h, err := m.node.cfg.Network.Host()
	if err != nil {
		return address.Settings{}, err
	}
	to := &nodepb.MoveNodeRequest{AdvertiseAddr: req.GetAdvertiseAddr(), ListenAddr: req.GetListenAddr(), DataPathAddr: req.GetDataPathAddr()}
	if to.GetAdvertiseAddr() == "" && !h.Lost(m.settings) {
		to.AdvertiseAddr, to.DataPathAddr = m.settings.Advertise.String(), cmp.Or(to.GetDataPathAddr(), m.settings.AdvertisedDataPath().String())
		if to.GetListenAddr() != "" { // omit the port, so that the new listen port is advertised
			to.AdvertiseAddr = m.settings.Advertise.Addr().String()
		}
	}
	if m.node.originalResponds(ctx, m.settings, m.holder.Current()) {
		return address.Settings{}, copyError(m.settings, m.identity())
	}
	s, err := m.settingsAfterMove(to)
	if err != nil {
		return s, err
	}
	s.Managers = []string{s.Advertise.String()}
	if s.Listen.Port() != m.settings.Listen.Port() {
		err = checkPortFree(m.node.cfg.Network, s)
	}
	return s, err
}

// rewrite rewrites the disk of a stopped manager. It saves the settings before it rewrites the log. An interruption
// then leaves a manager with the old log at the new address. The recovery can be repeated on such a manager.
func (r recoverer) rewrite(ctx context.Context, c recovery.Case, old, next address.Settings) error {
	cfg := &r.node.cfg
	notice, err := recovery.ReadNotice(cfg.StateDir)
	if err != nil {
		return err
	}
	if notice.Outdated || notice.Removed {
		return fmt.Errorf("another manager has recovered the cluster in the meantime: %w", errdefs.ErrFailedPrecondition)
	}
	if err := next.Save(cfg.StateDir); err != nil {
		return err
	}
	if err := r.write(ctx, c, nil); err != nil {
		return errors.Join(err, old.Save(cfg.StateDir))
	}
	return nil
}

// write rewrites the raft directory for a single manager. It plans again, because the log may have
// grown before the store was closed.
func (r recoverer) write(ctx context.Context, c recovery.Case, from *state.State) (err error) {
	c.Now = time.Now()
	r.node.log.WarnContext(ctx, "recovering the cluster with this node as the only manager", "from_backup", from != nil)
	cfg := r.node.cfg.raft(c.Self)
	cfg.Audit = r.node.audit.Log.Applying(ctx)
	r.node.recovered, err = raftstore.Recover(ctx, cfg, raftstore.Recovery{Addr: c.Addr, From: from, Decide: c.Changes})
	return err
}

func recoveryCase(self string, s address.Settings) recovery.Case {
	return recovery.Case{Self: self, Addr: s.Advertise.String(), DataAddr: s.AdvertisedDataPath().String(), Now: time.Now()}
}

// recoveryOptions holds the options that both request types share.
type recoveryOptions interface {
	GetDryRun() bool
	GetForce() bool
}

// preview plans a recovery. If the plan is rejected, preview returns an error, unless the request is a dry run or is
// forced.
func (r recoverer) preview(ctx context.Context, st *state.State, c recovery.Case, dial recovery.Dial, opts recoveryOptions) (recovery.Plan, error) {
	if ctx.Err() != nil {
		// Give up, because the survey of the other nodes was cut short. Nodes that did not respond may still be up.
		return recovery.Plan{}, context.Cause(ctx)
	}
	plan, err := recovery.Decide(st, c)
	if err != nil {
		return recovery.Plan{}, err
	}
	if err := recovery.Refusal(plan.Preview); err != nil && !opts.GetDryRun() && !opts.GetForce() {
		return *plan, err
	}
	manager.AddBackupAges(ctx, plan, st, r.node.cfg.Repositories, c.Now)
	if plan.Longest != nil {
		if plan.Preview.Lost, err = recovery.LostEvents(ctx, dial, plan.Longest, plan.Kept); err != nil {
			r.node.log.WarnContext(ctx, "cannot list the events lost in the recovery", "node", plan.Longest.GetId(), "err", err)
		}
	}
	return *plan, nil
}

// awaitRecovered makes the only manager the leader and waits until it accepts writes.
func (m *member) awaitRecovered(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, firstElectionTimeout,
		fmt.Errorf("the cluster is recovered, but has no leader after %s: %w", firstElectionTimeout, errdefs.ErrUnavailable))
	defer cancel()
	if err := raftstore.Campaign(m.store); err != nil {
		return err
	}
	return m.store.AwaitLeadership(ctx)
}

// routesGrace is how long a restore waits for this node to program its routes after it has connected. The
// wait is short, because programming the routes of a large cluster takes seconds and the cluster works
// without them.
const routesGrace = 500 * time.Millisecond

// awaitRestored is like [member.awaitRouting], but first waits until the restored state shows this node as connected.
func (m *member) awaitRestored(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, routingTimeout)
	defer cancel()
	self := m.identity().NodeID
	changed := m.store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindNode && r.ID == self })
	defer changed.Close()
	for n, _ := m.store.State().Node(self); !lifecycle.Connected(n); n, _ = m.store.State().Node(self) {
		select {
		case <-ctx.Done():
			return
		case <-changed.C:
			changed.Take()
		}
	}
	ctx, cancel = context.WithTimeout(ctx, routesGrace)
	defer cancel()
	m.awaitRouting(ctx)
}

// recorded reads the state from this node's disk, for a stale backup. A halted manager has no other way
// to export its state.
func (r recoverer) recorded(ctx context.Context) (*state.State, error) {
	n := r.node
	if store := n.Store(); store != nil {
		return raftstore.Recorded(store)
	}
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	reason := n.halted.err()
	if reason == nil {
		return nil, fmt.Errorf("this node is not a manager, so its disk does not contain the cluster state: %w", errdefs.ErrFailedPrecondition)
	}
	if call.IsLocked(reason) {
		return nil, reason
	}
	if n.cfg.keys.Keys.Current() == nil { // no key is loaded yet; loading fails if the keys are locked
		if _, err := n.cfg.keys.Load(""); err != nil {
			return nil, reason
		}
	}
	st, err := raftstore.RecordedIn(ctx, n.cfg.raft(""))
	if err == nil && st.Cluster() == nil { // a worker's disk has no cluster state
		return nil, reason
	}
	return st, err
}

// Restore makes this node the only manager of the cluster in an archive.
func (r recoverer) Restore(stream recoverypb.RecoveryService_RestoreServer) error {
	ctx := stream.Context()
	first, err := stream.Recv()
	if errors.Is(err, io.EOF) || err == nil && (first.GetOptions() == nil || len(first.GetData()) > 0) {
		err = fmt.Errorf("the first message of a restore must contain options and no data: %w", errdefs.ErrInvalidArgument)
	}
	if err != nil {
		return err
	}
	opts := first.GetOptions()
	if err := cmp.Or(checkRestoreOptions(opts), text.Check(opts), r.node.checkNotMember()); err != nil {
		return err
	}
	// Read the archive before calling begin, so that a slow client cannot keep the daemon from
	// stopping.
	var archive bytes.Buffer
	head, _, err := backup.ReadHead(io.TeeReader(chunk.Receive(stream.Recv), &archive))
	if err != nil {
		return err
	}
	resp, err := r.restore(ctx, head, &archive, opts)
	if err != nil {
		return err
	}
	return stream.SendAndClose(resp)
}

func checkRestoreOptions(opts *recoverypb.RestoreOptions) error {
	switch {
	case opts.GetIsolated() && opts.GetAvailability() != 0:
		return fmt.Errorf("the node of an isolated copy is always drained: omit the availability: %w", errdefs.ErrInvalidArgument)
	case opts.GetRehearse() && (opts.GetIsolated() || opts.GetAvailability() != 0):
		return fmt.Errorf("a rehearsal runs its services on this node: omit isolated and the availability: %w", errdefs.ErrInvalidArgument)
	case opts.GetAllowEgress() && !opts.GetRehearse():
		return fmt.Errorf("only a rehearsal blocks egress: add rehearse: %w", errdefs.ErrInvalidArgument)
	}
	return nil
}

// storedVolumes returns the volumes on the host's disk, and the last round of each standby there.
func storedVolumes(ctx context.Context, stateDir string) ([]*clusterpb.NodeVolume, map[string]*clusterpb.StandbyRound, error) {
	store, rounds := volumes.New(volumes.Dir(stateDir)), make(map[string]*clusterpb.StandbyRound)
	held, err := store.Held()
	if err != nil {
		return nil, nil, err
	}
	standbys, err := volumes.Local{Store: store}.Standbys(ctx, false)
	for _, s := range standbys {
		rounds[s.GetId()] = s.GetRound()
	}
	return held, rounds, err
}

// restore restores from an archive whose checksum has been verified. head is the result of [backup.ReadHead] for the
// archive.
func (r recoverer) restore(ctx context.Context, head *state.State, archive io.Reader, opts *recoverypb.RestoreOptions) (*recoverypb.RestoreResponse, error) {
	n := r.node
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	s, err := r.restoredSettings(head, opts)
	if err != nil {
		return nil, err
	}
	c := recoveryCase(id.New(), s)
	c.Availability, c.Isolated = opts.GetAvailability(), opts.GetIsolated()
	if opts.GetRehearse() {
		c.Isolated, c.Rehearsal = true, &clusterpb.Rehearsal{AllowEgress: opts.GetAllowEgress()}
	}
	c.StartEmpty = opts.GetStartEmpty() || opts.GetRehearse()
	c.RemoveUnreachable, c.Origin, c.OriginKey = opts.GetRemoveUnreachable(), opts.GetOrigin(), opts.GetOriginKey()
	if c.Volumes, c.Standbys, err = storedVolumes(ctx, n.cfg.StateDir); err != nil {
		n.log.WarnContext(ctx, "cannot list this host's volumes for the preview", "err", err)
	}
	credentials, err := ca.AuthorityOf(head.Cluster(), head.Secrets()).Via(ca.Client{Dial: n.cfg.Network.Dial}).Issue(ctx, c.Self, role.Manager)
	if err != nil {
		return nil, fmt.Errorf("issue this node's certificate from the root CA in the backup: %w", err)
	}
	// Survey the nodes while the state is read: waiting for dead nodes takes as long as reading a large
	// state.
	var surveying sync.WaitGroup
	dial := n.connectAs(credentials).Node
	if !c.Isolated {
		surveying.Go(func() { c.Found = recovery.Survey(ctx, head, c.Self, dial) })
	}
	st, _, err := backup.Read(archive)
	if surveying.Wait(); err != nil {
		return nil, err
	}
	plan, err := r.preview(ctx, st, c, dial, opts)
	resp := &recoverypb.RestoreResponse{Preview: plan.Preview, Autolock: st.Cluster().GetSpec().GetAutolock()}
	if err != nil || opts.GetDryRun() {
		return resp, err
	}
	err = n.become(ctx, s, credentials, origin{
		format:    format.Second, // a restored cluster has at least this state format
		unlockKey: st.Secrets().GetUnlockKey(),
		restore:   func() error { return r.write(ctx, c, st) },
	})
	if err != nil {
		return nil, err
	}
	if err := n.member.Load().awaitRecovered(ctx); err != nil {
		return nil, err
	}
	n.member.Load().awaitRestored(ctx)
	resp.NodeId = c.Self
	return resp, nil
}

// restoredSettings returns this host's settings after checking that it can be a manager for st.
func (r recoverer) restoredSettings(st *state.State, opts *recoverypb.RestoreOptions) (s address.Settings, err error) {
	if err := r.node.checkNotMember(); err != nil {
		return s, err
	}
	h, err := r.node.cfg.Network.Host()
	if err != nil {
		return s, err
	}
	if s, err = h.Resolve(opts.GetAdvertiseAddr(), opts.GetListenAddr(), opts.GetDataPathAddr()); err != nil {
		return s, err
	}
	var subnets []string
	for n := range st.Networks() {
		subnets = append(subnets, network.Subnets(n)...)
	}
	return s, cmp.Or(h.MustBeApart(subnets), checkPortFree(r.node.cfg.Network, s))
}

// checkPortFree checks that the control port is free.
func checkPortFree(host Network, s address.Settings) error {
	port, err := host.Listen(s.Listen.String())
	if err != nil {
		return s.ExplainListen(err)
	}
	return port.Close()
}
