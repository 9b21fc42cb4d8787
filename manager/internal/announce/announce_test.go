package announce

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// fixedStore counts the reads of a state that never changes.
type fixedStore struct {
	Store

	state *state.State
	reads int
}

func (s *fixedStore) State() *state.State {
	s.reads++
	return s.state
}

func (*fixedStore) Members() []raftstore.Member { return nil }

func (*fixedStore) SubscribeTo(match func(state.Ref) bool) *raftstore.Subscription {
	return raftstore.NewFSM().SubscribeTo(match)
}

// TestLeaderIsIdleWhileNodesAreReady also covers an election, after which ready nodes have no session yet.
func TestLeaderIsIdleWhileNodesAreReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := controltest.New(t)
		w.AddNode("w1", func(n *clusterpb.Node) { n.Description.ControlAddr = "192.0.2.1:2377" })
		store, calls := &fixedStore{state: w.State}, 0
		connect := func(string, string) (*grpc.ClientConn, error) {
			calls++
			return nil, errors.New("unreachable")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := Run(ctx, Config{Store: store, Node: connect, Log: slog.New(slog.DiscardHandler)}); err != nil {
			t.Fatal(err)
		}
		if calls != 0 || store.reads != 1 {
			t.Errorf("the leader made %d calls and read the state %d times, want 0 and 1", calls, store.reads)
		}
	})
}
