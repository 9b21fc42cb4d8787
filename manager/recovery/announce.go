package recovery

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/lifecycle"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// Limits of the backoff before retrying the nodes that have not been notified. A node that boots waits 15 s for a leader,
// and then starts its writers by itself. The longest delay with its jitter, and two calls, must fit in that wait.
const retryMin, retryMax = 250 * time.Millisecond, 5 * time.Second

// Announcer notifies the nodes of the last recovery. The pending nodes are stored in the state, so
// the next leader resumes where this one stopped.
type Announcer struct {
	Store *raftstore.Store
	Dial  Dial
	Log   *slog.Logger
}

// Lead announces until every node has been notified or the term ends, and then returns nil.
func (a Announcer) Lead(term context.Context) error {
	term = event.ByComponent(term, "recovery")
	retry := wait.Jittered(retryMin, retryMax)
	for first := true; len(a.Store.State().Cluster().GetRecovery().GetPending()) > 0; first = false {
		if err := a.round(term, first); err != nil && term.Err() == nil {
			a.Log.WarnContext(term, "cannot record which nodes were notified of the recovery: will retry", "err", err)
		}
		if !wait.Sleep(term, retry.Next()) {
			return nil
		}
	}
	return nil
}

// round tries every pending node once. Failures are logged only in the first round.
func (a Announcer) round(ctx context.Context, first bool) error {
	st := a.Store.State()
	r, nodes := st.Cluster().GetRecovery(), nodesToNotify(st)
	var managers []string
	for _, m := range a.Store.Members() {
		managers = append(managers, m.Addr)
	}
	errs := callAll(ctx, a.Dial, nodes, func(ctx context.Context, i int, c recoverypb.SurvivorServiceClient) error {
		_, stays := st.Node(nodes[i].GetId())
		_, err := c.Announce(ctx, &recoverypb.AnnounceRequest{Epoch: r.GetEpoch(), At: r.GetAt(), Managers: managers, Removed: !stays})
		return err
	})
	next := &clusterpb.Recovery{Epoch: r.GetEpoch(), At: r.GetAt(), Earlier: r.GetEarlier(), Rehearsal: r.GetRehearsal()}
	for i, n := range nodes {
		if errs[i] == nil {
			a.Log.InfoContext(ctx, "notified a node of the recovery", "node", n.GetId(), "hostname", n.GetHostname())
			continue
		}
		next.Pending = append(next.Pending, n)
		if first {
			a.Log.InfoContext(ctx, "cannot notify a node of the recovery: will retry", "node", n.GetId(), "hostname", n.GetHostname(), "err", errs[i])
		}
	}
	if len(next.GetPending()) == len(r.GetPending()) {
		return nil
	}
	return a.Store.Propose(ctx, state.SetRecovery(next))
}

// nodesToNotify returns the pending nodes that still have to be called, with their current addresses. Removed managers
// are included, because they would otherwise keep acting as managers. A removed manager is skipped once another node is
// connected at its address.
func nodesToNotify(st *state.State) (nodes []*clusterpb.FormerNode) {
	taken := make(map[string]bool)
	for n := range st.Nodes() {
		taken[addrOf(n)] = taken[addrOf(n)] || lifecycle.Connected(n)
	}
	for _, former := range st.Cluster().GetRecovery().GetPending() {
		n, stays := st.Node(former.GetId())
		if addr := addrOf(n); addr != "" {
			former = &clusterpb.FormerNode{Id: former.GetId(), Hostname: former.GetHostname(), Addr: addr, Manager: former.GetManager()}
		}
		if stays || former.GetManager() && !taken[former.GetAddr()] {
			nodes = append(nodes, former)
		}
	}
	return nodes
}

// Untold reports whether a node has yet to be notified of the last recovery. Such a node may still have a raft log from
// before the recovery.
func Untold(st *state.State, nodeID string) bool {
	return slices.ContainsFunc(st.Cluster().GetRecovery().GetPending(), func(n *clusterpb.FormerNode) bool { return n.GetId() == nodeID })
}
