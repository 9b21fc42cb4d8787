package network_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/network"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// serve returns a store and a server. The store has a network named front, in which service web has two tasks. Service
// db used to have a task in that network.
func serve(t *testing.T) (*apitest.Store, *network.Server) {
	t.Helper()
	changes := []*raftpb.Change{
		state.CreateCluster(&raftpb.CreateCluster{Id: "c1", Spec: &clusterpb.ClusterSpec{}}),
		storetest.Ingress("10.128.0.0/16", "fdd0:f631:ca1d::/64"),
		storetest.Network("x1", "front", "10.129.0.0/24"),
		state.PutNode(&raftpb.PutNode{Id: "n1"}),
		state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Description: &clusterpb.NodeDescription{
			Hostname: "one", DataAddr: "10.129.2.7", Addresses: []string{"192.168.1.7"}, Networks: []string{"10.129.2.0/23"}, Mtu: 1450, EncryptedMtu: 1390,
		}}),
		state.PutService(&raftpb.PutService{Id: "s1", Spec: &clusterpb.ServiceSpec{
			Name: "web", Task: &clusterpb.TaskSpec{Networks: storetest.Networks("front")},
		}}),
	}
	for i, service := range []string{"web", "web", "db"} {
		id := fmt.Sprintf("t%d", 3-i)
		changes = append(changes, state.CreateTask(&clusterpb.Task{
			Id: id, ServiceId: service + "-id", ServiceName: service, Slot: uint32(i + 1), Desired: lifecycle.Running,
		}), state.AssignTask(id, "n1", []*clusterpb.Attachment{
			{NetworkId: "ingress", Addresses: []string{fmt.Sprintf("10.128.0.%d", i+2)}},
			{NetworkId: "x1", Addresses: []string{fmt.Sprintf("10.129.0.%d", i+2)}},
		}))
	}
	for _, c := range changes {
		if c.GetCreateTask().GetTask().GetServiceId() == "web-id" {
			c.GetCreateTask().Task.ServiceId = "s1"
			c.GetCreateTask().Task.Spec = &clusterpb.TaskSpec{Networks: storetest.Networks("front")}
		}
	}
	s := apitest.New(t, changes...)
	return s, &network.Server{Store: s}
}

func TestCreateNetwork(t *testing.T) {
	mtu := func(n int) map[string]string {
		return map[string]string{"com.docker.network.driver.mtu": strconv.Itoa(n)}
	}
	subnets := func(prefix string) []*clusterpb.SubnetSpec { return []*clusterpb.SubnetSpec{{Subnet: prefix}} }
	tests := map[string]struct {
		spec *clusterpb.NetworkSpec
		race bool // another writer takes the first free subnet
		want string
		kind func(error) bool
	}{
		"allocation avoids cluster and host networks": {spec: &clusterpb.NetworkSpec{}, want: "[10.129.1.0/24]"},
		"reallocated after a race":                    {spec: &clusterpb.NetworkSpec{}, race: true, want: "[10.129.4.0/24]"},
		"dual stack":                                  {spec: &clusterpb.NetworkSpec{Ipv6: true}, want: "[10.129.1.0/24 fdd0:f631:ca1d:1::/64]"},
		"IPv6 only":                                   {spec: &clusterpb.NetworkSpec{Ipv4: new(false), Ipv6: true}, want: "[fdd0:f631:ca1d:1::/64]"},
		"requested subnet":                            {spec: &clusterpb.NetworkSpec{Subnets: subnets("10.1.0.0/16")}, want: "[10.1.0.0/16]"},
		"requested IPv6 subnet":                       {spec: &clusterpb.NetworkSpec{Subnets: subnets("fd00:1::/64")}, want: "[10.129.1.0/24 fd00:1::/64]"},
		"overlaps another network": {
			spec: &clusterpb.NetworkSpec{Subnets: subnets("10.129.0.0/16")}, kind: errdefs.IsAlreadyExists,
			want: "network back: subnet 10.129.0.0/16 overlaps 10.129.0.0/24 of network front",
		},
		"overlaps a node address": {
			spec: &clusterpb.NetworkSpec{Subnets: subnets("192.168.1.0/24")}, kind: errdefs.IsAlreadyExists,
			want: "network back: subnet 192.168.1.0/24 overlaps 192.168.1.7/32 of node one",
		},
		"overlaps a host network": {
			spec: &clusterpb.NetworkSpec{Subnets: subnets("10.129.3.0/24")}, kind: errdefs.IsAlreadyExists,
			want: "network back: subnet 10.129.3.0/24 overlaps 10.129.2.0/23 of node one",
		},
		"MTU at node limit": {spec: &clusterpb.NetworkSpec{Options: mtu(1450)}, want: "[10.129.1.0/24]"},
		"MTU above node limit": {
			spec: &clusterpb.NetworkSpec{Options: mtu(1451)}, kind: errdefs.IsInvalidArgument,
			want: "network back: MTU of 1451 bytes is too large: node one supports at most 1450",
		},
		"MTU above node limit with encryption": {
			spec: &clusterpb.NetworkSpec{Options: map[string]string{"com.docker.network.driver.mtu": "1391", "encrypted": ""}}, kind: errdefs.IsInvalidArgument,
			want: "network back: MTU of 1391 bytes is too large: node one supports at most 1390 with encryption",
		},
		"duplicate name": {spec: &clusterpb.NetworkSpec{Name: "front"}, kind: errdefs.IsAlreadyExists, want: `a network named "front" exists already`},
		"invalid name":   {spec: &clusterpb.NetworkSpec{Name: "a/b"}, kind: errdefs.IsInvalidArgument, want: `network name "a/b"`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			store, server := serve(t)
			if tt.race {
				store.Races = append(store.Races, func(*state.State) *raftpb.Change { return storetest.Network("x2", "other", "10.129.1.0/24") })
			}
			if tt.spec.GetName() == "" {
				tt.spec.Name = "back"
			}
			ctx, r := apitest.Request(t, "r1"), &controlpb.CreateNetworkRequest{Spec: tt.spec}
			resp, err := server.CreateNetwork(ctx, r)
			if tt.kind != nil {
				if err == nil || !tt.kind(err) || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want an error containing %s", err, tt.want)
				}
				return
			}
			again, repeated := server.CreateNetwork(ctx, r)
			if err != nil || repeated != nil || again.GetNetwork().GetId() != resp.GetNetwork().GetId() {
				t.Fatalf("created %v, %v; repeated %v, %v", resp, err, again, repeated)
			}
			if got := fmt.Sprint(resp.GetNetwork().GetSubnets()); got != tt.want {
				t.Errorf("subnets %s, want %s", got, tt.want)
			}
		})
	}
}

func TestNetworksWithTheirUsers(t *testing.T) {
	store, server := serve(t)
	store.Commit(state.ObserveTask("t3", &clusterpb.TaskStatus{State: lifecycle.Failed}))
	list, err := server.ListNetworks(t.Context(), &controlpb.ListNetworksRequest{})
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, n := range list.GetNetworks() {
		got += fmt.Sprintf("%s: %d services, %d tasks; ", n.GetNetwork().GetSpec().GetName(), n.GetServices(), n.GetTasks())
	}
	if want := "host: 0 services, 0 tasks; ingress: 0 services, 2 tasks; none: 0 services, 0 tasks; front: 1 services, 2 tasks; "; got != want {
		t.Errorf("listed %s, want %s", got, want)
	}
	front, err := server.GetNetwork(t.Context(), &controlpb.GetNetworkRequest{Network: "front"})
	if err != nil {
		t.Fatal(err)
	}
	want := []*controlpb.NetworkUser{
		{ServiceId: "db-id", Name: "db", Tasks: []*controlpb.NetworkTask{{Id: "t1", Name: "db.3", Slot: 3, NodeId: "n1", Addresses: []string{"10.129.0.4"}}}},
		{
			ServiceId: "s1", Name: "web", Virtual: []string{"10.129.0.254"},
			Tasks: []*controlpb.NetworkTask{{Id: "t2", Name: "web.2", Slot: 2, NodeId: "n1", Addresses: []string{"10.129.0.3"}}},
		},
	}
	if d := cmp.Diff(want, front.GetUsers(), protocmp.Transform()); d != "" {
		t.Errorf("users of front (-want +got):\n%s", d)
	}
	if _, err := server.GetNetwork(t.Context(), &controlpb.GetNetworkRequest{Network: "back"}); !errdefs.IsNotFound(err) {
		t.Errorf("GetNetwork of a missing network: %v, want not found", err)
	}
}

func TestRemoveNetwork(t *testing.T) {
	store, server := serve(t)
	store.Commit(storetest.Network("x2", "back"))
	for ref, want := range map[string]string{
		"front": "network front is in use by service web", "nope": `no network "nope"`,
	} {
		if _, err := server.RemoveNetwork(apitest.Request(t, ref), &controlpb.RemoveNetworkRequest{Network: ref}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("remove %s: %v, want an error containing %s", ref, err, want)
		}
	}
	resp, err := server.RemoveNetwork(apitest.Request(t, "r1"), &controlpb.RemoveNetworkRequest{Network: "back"})
	if _, left := store.State().Network("x2"); err != nil || resp.GetId() != "x2" || left {
		t.Errorf("removed %v, %v; still there: %t", resp, err, left)
	}
}

// TestConnectTask checks that a single task can join and leave a network that is not in its
// service's spec.
func TestConnectTask(t *testing.T) {
	store, server := serve(t)
	store.Commit(state.CreateNetwork(&raftpb.CreateNetwork{Id: "x2", Spec: &clusterpb.NetworkSpec{Name: "side", Attachable: true}, Subnets: []string{"10.3.0.0/24"}}),
		state.CreateNetwork(&raftpb.CreateNetwork{Id: "x4", Spec: &clusterpb.NetworkSpec{Name: "office", Attachable: true}, Subnets: []string{"10.129.3.0/24"}}),
		storetest.Network("x3", "shut", "10.4.0.0/24"))
	in := func() int {
		task, _ := store.State().Task("t3")
		return len(task.GetAttachments())
	}
	enter := func(to, task string) error {
		_, err := server.ConnectTask(apitest.Request(t, fmt.Sprint("in", to, task, in())), &controlpb.ConnectTaskRequest{Network: to, Task: task})
		return err
	}
	leave := func(from string, force bool) error {
		_, err := server.DisconnectTask(apitest.Request(t, fmt.Sprint("out", from, in(), force)), &controlpb.DisconnectTaskRequest{Network: from, Task: "t3", Force: force})
		return err
	}
	for _, step := range []struct {
		err      error
		want     string
		networks int
	}{
		{enter("side", "web.1"), "", 3},
		{enter("side", "t3"), "task t3 is in network side already", 3},
		{enter("shut", "t3"), "network shut is not attachable", 3},
		{enter("office", "t3"), "task web.1 cannot connect to network office: subnet 10.129.3.0/24 overlaps 10.129.2.0/23 of node one", 3},
		{enter("host", "t3"), "a running task cannot connect to or disconnect from network host", 3},
		{enter("side", "web.9"), `no task "web.9"`, 3},
		{leave("front", false), "service web specifies network front", 3},
	} {
		if (step.err == nil) != (step.want == "") || step.err != nil && !strings.Contains(step.err.Error(), step.want) || in() != step.networks {
			t.Errorf("%v in %d networks, want %q in %d", step.err, in(), step.want, step.networks)
		}
	}
	if err := leave("side", false); err != nil || in() != 2 {
		t.Errorf("%v in %d networks, want 2", err, in())
	}
	if err := leave("front", true); err != nil || in() != 1 {
		t.Errorf("%v in %d networks, want 1", err, in())
	}
}

// TestDisconnectFromInternalNetwork checks that a task cannot gain external access by leaving an internal
// network.
func TestDisconnectFromInternalNetwork(t *testing.T) {
	store, server := serve(t)
	store.Commit(
		state.CreateNetwork(&raftpb.CreateNetwork{Id: "x2", Spec: &clusterpb.NetworkSpec{Name: "vault", Internal: true}, Subnets: []string{"10.3.0.0/24"}}),
		state.CreateTask(&clusterpb.Task{Id: "t9", ServiceId: "s9", ServiceName: "keys", Slot: 1, Desired: lifecycle.Running, Spec: &clusterpb.TaskSpec{Networks: storetest.Networks("vault")}}),
		state.AssignTask("t9", "n1", []*clusterpb.Attachment{{NetworkId: "ingress", Addresses: []string{"10.128.0.9"}}, {NetworkId: "x2", Addresses: []string{"10.3.0.9"}}}),
	)
	_, err := server.DisconnectTask(apitest.Request(t, "out"), &controlpb.DisconnectTaskRequest{Network: "vault", Task: "keys.1", Force: true})
	if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "task keys.1, which would gain external access without it") {
		t.Errorf("%v", err)
	}
}
