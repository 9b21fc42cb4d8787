// Package announce sends the managers' current addresses to the nodes that have no session. Sessions deliver these
// addresses too, but a node cannot open one if all the addresses that it has stored are outdated. See the section
// "Changed addresses" in manager/recovery/DESIGN.md.
package announce

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

const (
	// period is the interval between rounds. A node that boots must get its session within the 15 s for which its
	// writers wait for a leader.
	period = 5 * time.Second
	// callTimeout includes the 2 s in which the node tests the addresses that it has stored.
	callTimeout = 4 * time.Second
	// maxConcurrent limits the handshakes, because a leader that many nodes have not reached yet is already busy.
	maxConcurrent = 64
)

// Store is the part of the replicated store that this package uses.
type Store interface {
	State() *state.State
	Members() []raftstore.Member
	SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription
	Propose(ctx context.Context, changes ...*raftpb.Change) error
}

// Config configures Run. All fields are required.
type Config struct {
	Store Store
	// Node opens a connection to the control port of the node with the given ID. It must not wait for the connection
	// to be established.
	Node func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger
}

// Run announces the addresses until ctx is done, which happens when leadership is lost. The state does not record which
// addresses a node has stored, so Run calls every node for as long as that node is down or disconnected.
func Run(ctx context.Context, cfg Config) error {
	changes := cfg.Store.SubscribeTo(func(r state.Ref) bool { return r.Kind == state.KindNode })
	defer changes.Close()
	for ctx.Err() == nil {
		changes.Take()
		start := time.Now()
		called := cfg.round(ctx)
		if wait.Sleep(ctx, wait.UntilNextRound(start, period)) && !called {
			select {
			case <-changes.C:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// round calls each node that needs an announcement once, and reports whether there was such a node.
func (c Config) round(ctx context.Context) (called bool) {
	var calls errgroup.Group
	calls.SetLimit(maxConcurrent)
	for n := range c.Store.State().Nodes() {
		if !needsAnnouncement(n) {
			continue
		}
		called = true
		calls.Go(func() error {
			// Most failures come from hosts that are off. The findings report those, and a node logs why it declines.
			if err := c.announce(ctx, n); err != nil {
				c.Log.DebugContext(ctx, "cannot send the managers' addresses to a node: will retry", "node", n.GetId(), "err", err)
			}
			return nil
		})
	}
	_ = calls.Wait() // no goroutine returns an error
	return called
}

// needsAnnouncement reports whether a node may be unable to find the leader. A voter gets the address through raft.
func needsAnnouncement(n *clusterpb.Node) bool {
	return !role.Votes(n) && n.GetDescription().GetControlAddr() != "" && !lifecycle.Connected(n)
}

func (c Config) announce(ctx context.Context, n *clusterpb.Node) error {
	request := &recoverypb.AnnounceAddressesRequest{Index: sentIndex(c.Store.State(), n)}
	for _, m := range c.Store.Members() {
		request.Managers = append(request.Managers, m.Addr)
	}
	conn, err := c.Node(n.GetId(), n.GetDescription().GetControlAddr())
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err = recoverypb.NewSurvivorServiceClient(conn).AnnounceAddresses(ctx, request)
	return err
}
