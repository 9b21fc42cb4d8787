package membership

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// viewOf builds a view from nodes written as ID:TRAIT,...; the first node is the leader.
func viewOf(t *testing.T, c *raftpb.CreateCluster, nodes string) view {
	t.Helper()
	v := view{reachable: map[string]bool{}, now: time.Unix(1e9, 0)}
	changes := []*raftpb.Change{state.CreateCluster(c)}
	for word := range strings.FieldsSeq(nodes) {
		id, traits, _ := strings.Cut(word, ":")
		v.leader = cmp.Or(v.leader, id)
		p := &raftpb.PutNode{Id: id, Role: worker, Spec: &clusterpb.NodeSpec{}}
		o := &raftpb.ObserveNode{Id: id, Description: &clusterpb.NodeDescription{}, Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}}
		down := func(since time.Duration) {
			o.Status = &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_DOWN, Since: timestamppb.New(v.now.Add(-since))}
		}
		spare := map[string]string{role.SpareLabel: role.SpareValue}
		for trait := range strings.SplitSeq(traits, ",") {
			map[string]func(){
				"worker": func() {},
				"voter": func() {
					p.Role, p.RaftAddr = manager, id+":2377"
					v.members = append(v.members, raftstore.Member{ID: id, Voter: true})
				},
				"staged":   func() { p.Role, v.members = manager, append(v.members, raftstore.Member{ID: id}) },
				"joining":  func() { p.Role = manager },
				"removed":  func() { p.Role, p.RaftAddr = manager, id+":2377" },
				"promoted": func() { p.Spec.Role = manager },
				"demoted":  func() { p.Spec.Role = worker },
				"unwiped":  func() { o.Description.RunsManager = true },
				"spare":    func() { p.Spec.Labels = spare },
				"claims":   func() { o.Description.Labels = spare },
				"down":     func() { down(time.Minute) },
				"dead":     func() { down(time.Hour) },
				"heard":    func() { v.reachable[id] = true },
			}[trait]()
		}
		changes = append(changes, state.PutNode(p), state.ObserveNode(o))
	}
	v.state = storetest.State(t, changes...)
	return v
}

// describe formats steps, with a node's roles as ID=ACTUAL/DESIRED.
func describe(steps []*step) string {
	names := map[clusterpb.NodeRole]string{worker: "worker", manager: "manager"}
	var words []string
	for _, s := range steps {
		if s.removeVote {
			words = append(words, "remove "+s.node.GetId())
		}
		if s.successors != nil {
			words = append(words, fmt.Sprint("transfer ", s.successors))
		}
		for _, c := range s.changes {
			p := c.GetPutNode()
			words = append(words, p.GetId()+"="+names[p.GetRole()]+"/"+names[p.GetSpec().GetRole()])
		}
	}
	return strings.Join(words, " ")
}

func TestPlan(t *testing.T) {
	const two, three = "a:voter b:voter ", "a:voter b:voter c:voter "
	auto, never := &clusterpb.ClusterSpec{AutoPromote: true}, &clusterpb.ClusterSpec{DeadManagerTimeout: durationpb.New(0)}
	for name, tt := range map[string]struct {
		spec        *clusterpb.ClusterSpec
		nodes, want string
	}{
		"nothing to do":                    {nil, two + "c:joining d:staged e:worker,dead", ""},
		"promotion":                        {nil, two + "c:promoted", "c=manager/manager"},
		"promotion waits for the node":     {nil, two + "c:promoted,down d:promoted,unwiped", ""},
		"demotion removes the vote first":  {nil, two + "c:voter,demoted d:staged,demoted", "remove c remove d"},
		"demotion changes the role second": {nil, two + "c:removed,demoted d:joining,demoted", "c=worker/worker d=worker/worker"},
		"promoted again during demotion":   {nil, two + "c:removed,promoted", "c=worker/manager"},
		"leader is demoted":                {nil, "a:voter,demoted b:voter,demoted c:voter d:staged", "transfer [c] remove b"},
		"all managers are demoted":         {nil, "a:voter,demoted b:voter,demoted", "a=manager/manager remove b"},
		"dead":                             {nil, three + "d:voter,dead", "remove d"},
		"dead non-voter awaits promotion":  {nil, three + "d:removed,dead", "d=worker/manager"},
		"down for less than the timeout":   {auto, three + "d:voter,down e:spare", ""},
		"down but reachable over raft":     {auto, three + "d:voter,dead,heard e:spare", ""},
		"three voters are kept":            {nil, two + "c:voter,dead d:staged e:spare", ""},
		"cleanup disabled":                 {never, three + "d:voter,dead", ""},
		"replaced":                         {auto, two + "c:voter,dead d:spare e:spare", "c=manager/worker d=worker/manager"},
		"the replacement died too":         {auto, two + "c:joining,dead d:spare", "c=manager/worker d=worker/manager"},
		"no spare":                         {auto, two + "c:voter,dead d:worker e:claims f:spare,down g:spare,unwiped", ""},
	} {
		steps, _ := viewOf(t, &raftpb.CreateCluster{Id: "c", Format: format.Newest, Spec: tt.spec}, tt.nodes).plan()
		if got := describe(steps); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
	if _, again := viewOf(t, &raftpb.CreateCluster{Id: "c", Format: format.Newest}, three+"d:voter,down").plan(); again != 9*time.Minute {
		t.Errorf("a manager that has been down for a minute is rechecked in %s, want 9m", again)
	}
	if steps, _ := viewOf(t, &raftpb.CreateCluster{Id: "c"}, three+"d:voter,dead e:removed").plan(); len(steps) > 0 {
		t.Errorf("before the upgrade is finalized: %s", describe(steps))
	}
}

func TestVoterWithoutNodeIsRemoved(t *testing.T) {
	v := viewOf(t, &raftpb.CreateCluster{Id: "c", Format: format.Newest}, "a:voter")
	v.members = append(v.members, raftstore.Member{ID: "b", Voter: true})
	if steps, _ := v.plan(); describe(steps) != "remove b" {
		t.Errorf("%q, want its vote removed", describe(steps))
	}
}

func TestAddManagerRejectsConcurrentlyDemotedNode(t *testing.T) {
	m := serverFor(t, manager)
	m.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return conn{closed: func() {}}, m.store.Propose(ctx, state.PutNode(put(m.store.node(), manager, worker)))
	}
	if err := m.calls()["add manager"](callerContext(t, "n1")); !errdefs.IsPermissionDenied(err) || len(m.store.voters) > 0 {
		t.Errorf("got %v with voters %v, want permission denied and no voters", err, m.store.voters)
	}
}
