package sshcontext

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/internal/sshconn"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// daemon is the node with the address 192.0.2.1, in cluster "c".
type daemon struct {
	grpc.ClientConnInterface
	nodes    []*controlpb.NodeView
	managers []string
	lists    int
}

func (d *daemon) add(ip, label string, role clusterpb.NodeRole) {
	d.nodes = append(d.nodes, &controlpb.NodeView{Node: &clusterpb.Node{
		Id: ip, Role: role, Description: &clusterpb.NodeDescription{ControlAddr: ip + ":2377"},
		Spec: &clusterpb.NodeSpec{Labels: map[string]string{sshconn.NodeLabel: label}},
	}})
	if role == clusterpb.NodeRole_NODE_ROLE_MANAGER {
		d.managers = append(d.managers, ip+":2377")
	}
}

func (d *daemon) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *nodepb.GetStatusResponse:
		r.ClusterId, r.NodeId, r.Managers = "c", "192.0.2.1", d.managers
	case *controlpb.ListNodesResponse:
		r.Nodes = d.nodes
		d.lists++
	}
	return nil
}

func TestRefresh(t *testing.T) {
	const manager, worker = clusterpb.NodeRole_NODE_ROLE_MANAGER, clusterpb.NodeRole_NODE_ROLE_WORKER
	dir, d := t.TempDir(), new(daemon)
	store := contexts.Open(func(string) string { return dir })
	check := func(name, want string) {
		t.Helper()
		c, _ := store.Get(name)
		if err := Refresh(t.Context(), d, store, &c); err != nil {
			t.Fatal(err)
		}
		c, _ = store.Get(name)
		if got := fmt.Sprintf("%s %s, %d lists", c.Cluster, c.Hosts, d.lists); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for name, cluster := range map[string]string{"lab": "", "foreign": "other"} {
		if err := store.Put(contexts.Context{Name: name, Cluster: cluster, Hosts: []endpoint.Endpoint{{Scheme: endpoint.SSH, Addr: "root@a"}}}); err != nil {
			t.Fatal(err)
		}
	}
	d.add("192.0.2.1", "", manager)
	d.add("192.0.2.2", "admin/b:2222", manager)
	d.add("192.0.2.3", "root/worker", worker)
	check("foreign", "other [ssh://root@a], 0 lists")
	for range 2 {
		check("lab", "c [ssh://root@a ssh://admin@b:2222?sudo], 1 lists")
	}
	d.add("192.0.2.4", "", manager)
	check("lab", "c [ssh://root@a ssh://admin@b:2222?sudo ssh://root@192.0.2.4], 2 lists")

	// The user's own name for a host stays among the managers until all managers have other entries.
	if c, _ := store.Get("lab"); !slices.Contains(c.Managers, "ssh://root@a") {
		t.Errorf("managers: %s", c.Managers)
	}
	d.nodes, d.managers = d.nodes[1:], d.managers[1:]
	check("lab", "c [ssh://root@a ssh://admin@b:2222?sudo ssh://root@192.0.2.4], 3 lists")
	if c, _ := store.Get("lab"); !slices.Equal(c.Managers[2:], []string{"ssh://admin@b:2222?sudo", "ssh://root@192.0.2.4"}) {
		t.Errorf("managers after the removal: %s", c.Managers)
	}
}
