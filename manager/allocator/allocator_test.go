package allocator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// fullNetworkHint is the suffix of the error for a full network.
const fullNetworkHint = "; recreate it with a larger subnet (--subnet, or networks.default.ipam.config for a stack's default network)"

// task creates a task with the given addresses. The first address is in the ingress network. The second,
// if any, is in the network "front".
func task(id string, addrs ...string) *raftpb.Change {
	in := storetest.Attached(addrs[0])
	if len(addrs) > 1 {
		in = append(in, &clusterpb.Attachment{NetworkId: "x1", Addresses: addrs[1:]})
	}
	return state.CreateTask(&clusterpb.Task{Id: id, ServiceId: "s", Desired: lifecycle.Running, Attachments: in})
}

// taskInNetworks returns a task that needs addresses in these networks.
func taskInNetworks(networks ...string) *clusterpb.Task {
	return &clusterpb.Task{Spec: &clusterpb.TaskSpec{Networks: storetest.Networks(networks...)}}
}

func text(list []*clusterpb.Attachment, err error) string {
	if err != nil {
		return err.Error()
	}
	var out []string
	for _, a := range list {
		out = append(out, fmt.Sprint(a.GetNetworkId(), a.GetAddresses()))
	}
	return strings.Join(out, " ")
}

func TestAttach(t *testing.T) {
	tests := map[string]struct {
		ingress, front string
		tasks          []*raftpb.Change
		want           []string
	}{
		"dual-stack and single-stack network": {
			"10.0.0.0/29 fd00::/64",
			"10.1.0.0/29",
			nil,
			[]string{"ingress[10.0.0.2 fd00::2] x1[10.1.0.2]", "ingress[10.0.0.3 fd00::3] x1[10.1.0.3]"},
		},
		"networks advance independently": {
			"10.0.0.0/29",
			"10.1.0.0/29",
			[]*raftpb.Change{task("a", "10.0.0.4", "10.1.0.2"), task("b", "10.0.0.5")},
			[]string{"ingress[10.0.0.6] x1[10.1.0.3]", "ingress[10.0.0.2] x1[10.1.0.4]", "ingress[10.0.0.3] x1[10.1.0.5]"},
		},
		"IPv6 only": {
			"fd00::/64",
			"fd01::/64",
			nil,
			[]string{"ingress[fd00::2] x1[fd01::2]"},
		},
		"one network exhausted": {
			"10.0.0.0/29",
			"10.1.0.0/30",
			[]*raftpb.Change{task("a", "10.0.0.2", "10.1.0.2")},
			[]string{"network front has no address left: all 1 of 10.1.0.0/30 are in use" + fullNetworkHint},
		},
		"exhausted by this pass": {
			"10.0.0.0/30 fd00::/64",
			"10.1.0.0/29",
			nil,
			[]string{"ingress[10.0.0.2 fd00::2] x1[10.1.0.2]", "network ingress has no address left: all 1 of 10.0.0.0/30 and fd00::/64 are in use" + fullNetworkHint},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			changes := append([]*raftpb.Change{
				storetest.Ingress(strings.Fields(tt.ingress)...), storetest.Network("x1", "front", strings.Fields(tt.front)...),
			}, tt.tasks...)
			pass := New().On(storetest.State(t, changes...))
			for i, want := range tt.want {
				if got := text(pass.Attach(taskInNetworks("front"))); got != want {
					t.Errorf("%d: took %s, want %s", i+1, got, want)
				}
			}
		})
	}
}

// TestFailedAttachAllocatesNothing checks that no address is allocated if one of the task's networks is
// full or was removed.
func TestFailedAttachAllocatesNothing(t *testing.T) {
	pass := New().On(storetest.State(t, storetest.Ingress("10.0.0.0/29"), storetest.Network("x1", "front", "10.1.0.0/29"),
		storetest.Network("x2", "full", "10.2.0.0/31")))
	for network, want := range map[string]string{
		"full": "network full has no address left: all 0 of 10.2.0.0/31 are in use" + fullNetworkHint,
		"back": "network back was removed",
	} {
		if got := text(pass.Attach(taskInNetworks("front", network))); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got, want := text(pass.Attach(taskInNetworks("front"))), "ingress[10.0.0.2] x1[10.1.0.2]"; got != want {
		t.Errorf("took %s, want %s", got, want)
	}
	if got := text(New().On(state.NewState()).Attach(taskInNetworks())); got != "" {
		t.Errorf("attached to %s although no network exists", got)
	}
}

// TestReleasedAddressIsNotReusedImmediately checks that a released address is not reused immediately,
// by the same leader or the next.
func TestReleasedAddressIsNotReusedImmediately(t *testing.T) {
	s := storetest.State(t, storetest.Ingress("10.0.0.0/28"))
	leader := New()
	for i, want := range []string{"10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5"} {
		if i == 2 {
			leader = New()
		}
		got, err := leader.On(s).Attach(taskInNetworks())
		if err != nil || got[0].GetAddresses()[0] != want {
			t.Fatalf("%d: %v, %v, want %s", i, got, err, want)
		}
		id := fmt.Sprint("t", i)
		created := timestamppb.New(storetest.Start().Add(time.Duration(i) * time.Minute))
		s = storetest.Apply(t, s, state.CreateTask(&clusterpb.Task{Id: id, ServiceId: "s", CreatedAt: created, Desired: lifecycle.Running, Attachments: got}))
		s = storetest.Apply(t, s, state.ObserveTask(id, &clusterpb.TaskStatus{State: lifecycle.Failed}))
	}
}

// TestBlocks uses an ingress network that has an address block for each node. It allocates addresses for one node's
// tasks until the network is exhausted.
func TestBlocks(t *testing.T) {
	pass, node := New().On(storetest.State(t, storetest.Ingress("10.0.0.0/15"))), &clusterpb.Node{Id: "n2", Index: 2}
	const shared, all = 1<<16 - 2, 1<<17 - 3
	want := map[int]string{0: "10.1.1.0", 255: "10.1.1.255", 256: "10.0.0.2", 256 + shared: "10.1.0.0", 512 + shared: "10.1.2.0"}
	seen := make(map[string]bool)
	for i := range all {
		list, err := pass.AttachOn(taskInNetworks(), node)
		if err != nil {
			t.Fatalf("address %d: %v", i, err)
		}
		got := list[0].GetAddresses()[0]
		if seen[got] || want[i] != "" && got != want[i] {
			t.Fatalf("address %d is %s (repeated: %t), want %q", i, got, seen[got], want[i])
		}
		seen[got] = true
	}
	if list, err := pass.AttachOn(taskInNetworks(), node); err == nil {
		t.Errorf("a full network assigned %v", list)
	}
}
