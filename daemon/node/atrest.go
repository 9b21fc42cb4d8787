package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/keystore"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/divergence"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	replicapb "github.com/muster/muster/proto/replica/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// reportTimeout limits the time for notifying the cluster that this node is halting.
const reportTimeout = 3 * time.Second

// stateGuard monitors a member's stored state. It keeps the state sealed according to the cluster's policy and, on a
// manager, checks that the state matches the other managers' state.
type stateGuard struct {
	member  *member
	keeper  keystore.Keeper
	watcher divergence.Watcher // idle on workers
	changed wait.Signal        // signaled when managers have sent settings
}

func newStateGuard(m *member, workerState keystore.Resealer) *stateGuard {
	g := &stateGuard{member: m, changed: wait.NewSignal()}
	g.keeper = keystore.Keeper{
		Store: m.node.cfg.keys, Files: []keystore.Resealer{workerState}, OnLock: g.replaceTLSKey,
		Log: m.log.With("part", "keys"),
	}
	if m.store != nil {
		g.keeper.Files = append(g.keeper.Files, m.store.Files)
		g.watcher = divergence.Watcher{Store: m.store, Version: m.node.cfg.Version, Dial: m.connect.Node, Log: m.log.With("part", "raft")}
	}
	return g
}

// register registers the services that report on a manager's own copy of the state.
func (g *stateGuard) register(s grpc.ServiceRegistrar) {
	replicapb.RegisterLockServiceServer(s, &g.keeper)
	replicapb.RegisterDigestServiceServer(s, &g.watcher)
}

// run monitors the state until ctx is done.
func (g *stateGuard) run(ctx context.Context) error {
	store := g.member.store
	if store == nil {
		g.keeper.Run(ctx, g.changed, func() (keystore.Policy, bool) {
			settings, _ := g.member.gossip.last()
			return keystore.Policy{Seal: feature.EncryptionAtRest.In(settings)}, true
		})
		return nil
	}
	changes := store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindCluster || r.Kind == state.KindSecrets })
	defer changes.Close()
	var watching sync.WaitGroup
	watching.Go(func() {
		if finding := g.watcher.Run(ctx); finding != "" {
			go g.halt(ctx, finding) // in a new goroutine, because halt waits for the current goroutine
		}
	})
	g.keeper.Run(ctx, changes.C, func() (keystore.Policy, bool) {
		changes.Take()
		return managerPolicy(store.State())
	})
	watching.Wait()
	return nil
}

func managerPolicy(st *state.State) (p keystore.Policy, known bool) {
	return keystore.Policy{
		Seal: feature.EncryptionAtRest.In(st.Cluster()), UnlockKey: st.Secrets().GetUnlockKey(), Version: st.Secrets().GetVersion(),
	}, st.Secrets() != nil
}

// replaceTLSKey triggers a certificate renewal, because deleted disk blocks may still contain the
// TLS key in cleartext. A node that is still joining has not saved a key yet.
func (g *stateGuard) replaceTLSKey() {
	if g.member.node.member.Load() == g.member {
		g.member.renew.Notify()
	}
}

// lockBeforeJoining locks the keys of a new manager before it receives the raft log, which contains
// the unlock key and all other secrets.
func (g *stateGuard) lockBeforeJoining(ctx context.Context, manager grpc.ClientConnInterface) error {
	if len(g.member.store.Members()) > 0 {
		return nil
	}
	r, err := controlpb.NewClusterServiceClient(manager).GetUnlockKey(ctx, &controlpb.GetUnlockKeyRequest{})
	if errdefs.IsPermissionDenied(err) {
		return nil // a manager of the previous release has no GetUnlockKey and returns this error
	}
	if err != nil {
		return err
	}
	return g.keeper.Apply(keystore.Policy{Seal: r.GetKey() != "", UnlockKey: r.GetKey(), Version: r.GetVersion()})
}

// halt stops a member whose state has diverged. The daemon keeps running to report the error.
func (g *stateGuard) halt(ctx context.Context, finding string) {
	m, n := g.member, g.member.node
	end, err := n.begin(ctx)
	if err != nil {
		return
	}
	defer end()
	if n.member.Load() != m {
		return
	}
	rejection := divergence.Refusal(finding)
	n.log.ErrorContext(ctx, "halting this manager", "err", rejection)
	n.halted.set(rejection)
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	err = errors.Join(divergence.Mark(n.cfg.StateDir, finding), m.resign(ctx),
		m.callManager(ctx, reportHalt(event.Diverged, finding)))
	n.member.Store(nil)
	if err := errors.Join(err, m.stop()); err != nil {
		n.log.WarnContext(ctx, "error while halting", "err", err)
	}
}

// reportHalt returns a function for calling a manager. The call records in the cluster that a daemon of this node is
// halting.
func reportHalt(action, reason string) func(context.Context, *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		notes := []*eventspb.Note{{Type: event.Node, Action: action, Reason: reason}}
		_, err := eventspb.NewEventServiceClient(conn).ReportEvents(ctx, &eventspb.ReportEventsRequest{Notes: notes})
		return err
	}
}

// haltState holds the reason why a node in a cluster is not running its cluster components (see member): the node is
// locked, its state has diverged, a recovery has removed it, or it is a copy of another host. Its containers keep
// running.
type haltState struct{ reason atomic.Pointer[error] }

func (h *haltState) set(reason error) { h.reason.Store(&reason) }

// err returns the reason, or nil if the node has not halted.
func (h *haltState) err() error {
	if reason := h.reason.Load(); reason != nil {
		return *reason
	}
	return nil
}

// reject returns the halt reason, unless the call in ctx is needed to inspect or recover the node.
func (h *haltState) reject(ctx context.Context) error {
	switch method, _ := grpc.Method(ctx); method {
	case nodepb.LocalService_GetStatus_FullMethodName, nodepb.LocalService_DescribeMachine_FullMethodName, nodepb.LocalService_Diagnose_FullMethodName,
		nodepb.LocalService_Unlock_FullMethodName, nodepb.LocalService_LeaveCluster_FullMethodName, nodepb.LocalService_PreviewLeave_FullMethodName,
		backuppb.StaleBackupService_CreateStaleBackup_FullMethodName, whypb.FindingService_ListFindings_FullMethodName:
		return nil
	case recoverypb.RecoveryService_Recover_FullMethodName:
		// Add a warning, because the remedy that err suggests could destroy the last copy of the state.
		if err := h.err(); err != nil && !call.IsLocked(err) {
			return fmt.Errorf(`%w; if it has the latest cluster state, first save it with "muster swarm backup --stale", for "muster swarm restore"`, err)
		}
	}
	return h.err()
}

// Unlock starts a locked manager.
func (l *Local) Unlock(ctx context.Context, r *nodepb.UnlockRequest) (*nodepb.UnlockResponse, error) {
	n := l.Node
	end, err := n.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	if !call.IsLocked(n.halted.err()) {
		return nil, call.ErrNotLocked()
	}
	switch err := n.load(context.WithoutCancel(ctx), r.GetKey()); {
	case errors.Is(err, errCopy):
		n.halted.set(err)
		return nil, err
	case err != nil:
		n.log.WarnContext(ctx, "this manager stays locked", "err", err)
		return nil, err
	}
	n.halted.set(nil)
	n.log.InfoContext(ctx, "this manager is unlocked")
	return &nodepb.UnlockResponse{}, nil
}

// abandon makes a halted node leave its cluster. It cannot notify the cluster.
func (n *Node) abandon(ctx context.Context) error {
	machine, err := n.cfg.Machine(func(uint64) {}, func(uint64) {})
	if err != nil {
		return err
	}
	defer n.halted.set(nil)
	return errors.Join(removeContainers(ctx, machine), machine.Plane.Remove(ctx), n.cfg.wipe())
}
