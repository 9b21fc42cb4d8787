package quarantine

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

const ready, down = clusterpb.NodeStatus_STATE_READY, clusterpb.NodeStatus_STATE_DOWN

// inBlock is the first address of the ingress block of the node with index 1.
var inBlock = netip.MustParseAddr("10.1.0.0")

func observe(id string, to clusterpb.NodeStatus_State, isUpgraded bool) *raftpb.Change {
	return state.ObserveNode(&raftpb.ObserveNode{
		Id: id, Status: &clusterpb.NodeStatus{State: to},
		Description: &clusterpb.NodeDescription{DataAddr: "192.0.2.1", HandlesStalePeers: isUpgraded},
	})
}

func createTask(id string, addr netip.Addr) *raftpb.Change {
	return state.CreateTask(&clusterpb.Task{Id: id, NodeId: "peer", Desired: lifecycle.Running, Attachments: storetest.Attached(addr.String())})
}

// twoNodes returns the changes that create the nodes "victim" and "peer", and the task "old" with the address inBlock.
func twoNodes(isVictimUpgraded, isPeerUpgraded bool) []*raftpb.Change {
	return []*raftpb.Change{
		storetest.Ingress("10.0.0.0/14"),
		state.PutNode(&raftpb.PutNode{Id: "peer", Spec: &clusterpb.NodeSpec{}}), observe("peer", ready, isPeerUpgraded),
		state.PutNode(&raftpb.PutNode{Id: "victim", Spec: &clusterpb.NodeSpec{}}), observe("victim", ready, isVictimUpgraded),
		createTask("old", inBlock),
	}
}

// history applies changes to a ledger, on a fake clock.
type history struct {
	*ledger

	t   *testing.T
	now time.Time
}

func newHistory(t *testing.T, changes ...*raftpb.Change) *history {
	t.Helper()
	return &history{newLedger(storetest.State(t, changes...), nil, storetest.Start()), t, storetest.Start()}
}

func (h *history) apply(changes ...*raftpb.Change) {
	h.t.Helper()
	next, refs := storetest.Apply(h.t, h.state, changes...), make(map[state.Ref]struct{})
	for _, ref := range slices.Concat(h.state.Refs(), next.Refs()) {
		refs[ref] = struct{}{}
	}
	h.advance(next, refs, h.now)
}

func (h *history) expect(after time.Duration, addr netip.Addr, want risk) {
	h.t.Helper()
	h.now = h.now.Add(after)
	if got := h.riskOf(h.now, addr); got != want {
		h.t.Errorf("the risk of %s is %d, want %d", addr, got, want)
	}
}

func TestOnlyUnguardedNodesStartAnOutage(t *testing.T) {
	for _, tc := range []struct {
		name         string
		victim, peer bool
		want         risk
	}{{"upgraded", true, true, unlisted}, {"old victim", false, true, listed}, {"old peer", true, false, listed}} {
		t.Run(tc.name, func(t *testing.T) {
			h := newHistory(t, twoNodes(tc.victim, tc.peer)...)
			h.apply(observe("victim", down, tc.victim))
			h.apply(state.DeleteTask("old"), createTask("newer", inBlock.Next()))
			h.apply(state.DeleteTask("newer"))
			h.expect(1000*time.Hour, inBlock, tc.want)
			h.expect(0, inBlock.Next(), unlisted)
		})
	}
}

func TestAddressThatIsFreedWhileTheNodeIsSilent(t *testing.T) {
	h := newHistory(t, twoNodes(false, true)...)
	h.apply(state.DeleteTask("old"))
	h.expect(3*time.Second, inBlock, recent)
	h.apply(observe("victim", down, false))
	h.expect(time.Hour, inBlock, listed)
}

func TestOutageEnds(t *testing.T) {
	for name, end := range map[string]*raftpb.Change{
		"the node returns":      observe("victim", ready, true),
		"the guard is in force": observe("peer", ready, true),
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, twoNodes(true, false)...)
			h.apply(observe("victim", down, true))
			h.apply(state.DeleteTask("old"))
			h.expect(time.Hour, inBlock, listed)
			h.apply(end)
			h.expect(time.Second, inBlock, recent)
			h.expect(time.Minute, inBlock, unlisted)
			if !h.isEmpty(h.now) {
				t.Error("the ledger is not empty")
			}
		})
	}
}

func TestReplayKeepsASavedOutage(t *testing.T) {
	h := newHistory(t, twoNodes(false, true)...)
	early := h.state
	h.apply(observe("victim", down, false))
	h.ledger = newLedger(early, h.outages, h.now)
	h.expect(time.Hour, inBlock, listed)
}

func TestReplacementStaysInTheBlock(t *testing.T) {
	last := netip.MustParseAddr("10.1.0.255")
	h := newHistory(t, append(twoNodes(false, true), createTask("last", last))...)
	h.apply(observe("victim", down, false))
	h.apply(state.DeleteTask("old"), state.DeleteTask("last"))
	changes := []*raftpb.Change{
		state.AssignTask("a", "peer", storetest.Attached(last.String())), state.AssignTask("b", "peer", storetest.Attached("10.1.0.1")),
	}
	h.replaceAddresses(h.state, changes, h.now)
	for i, want := range []string{"10.1.0.2", "10.1.0.1"} {
		if got := network.Addresses(changes[i].GetAssignTask().GetAttachments()); !slices.Equal(got, []string{want}) {
			t.Errorf("task %d got %q, want %s", i, got, want)
		}
	}
}

func TestOutageSurvivesARestart(t *testing.T) {
	store, dir := storetest.New(t), t.TempDir()
	propose := func(changes ...*raftpb.Change) {
		t.Helper()
		if err := store.Propose(t.Context(), changes...); err != nil {
			t.Fatal(err)
		}
	}
	// run starts and stops a Tracker, and returns the risk of the old task's address.
	run := func() risk {
		t.Helper()
		stopped, stop := context.WithCancel(t.Context())
		stop()
		tracker := New(store, dir, slog.New(slog.DiscardHandler))
		if err := tracker.Run(stopped); err != nil {
			t.Fatal(err)
		}
		return tracker.ledger.riskOf(time.Now(), inBlock)
	}
	path := filepath.Join(dir, fileName)
	if err := os.WriteFile(path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	propose(twoNodes(false, false)...)
	propose(observe("victim", down, false))
	run()
	propose(state.DeleteTask("old"))
	if got := run(); got != listed {
		t.Errorf("after a restart, the risk is %d", got)
	}
	propose(observe("victim", ready, false))
	run()
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the file outlasts the outage: %v", err)
	}
}

func TestDirOf(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		_, link := raft.NewInmemTransport("m1")
		store, err := raftstore.Open(t.Context(), raftstore.Config{ID: "m1", Transport: link, Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		if got := DirOf(store); got != dir {
			t.Errorf("got the directory %q, want %q", got, dir)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := store.Run(ctx); err != nil { // closes the store
			t.Error(err)
		}
	}
}
