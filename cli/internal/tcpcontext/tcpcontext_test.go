package tcpcontext

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/client/contexts"
	"github.com/muster/muster/client/endpoint"
	"github.com/muster/muster/dispatcher/mtls/mtlstest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/userkey"
)

// daemon is a manager of a cluster with the given managers.
type daemon struct {
	grpc.ClientConnInterface
	managers []string
}

func (d daemon) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *nodepb.GetStatusResponse:
		r.Managers = d.managers
	case *controlpb.ListNodesResponse:
		for _, addr := range d.managers {
			r.Nodes = append(r.Nodes, &controlpb.NodeView{
				Node:    &clusterpb.Node{Description: &clusterpb.NodeDescription{ControlAddr: addr}},
				Manager: controlpb.NodeView_REACHABILITY_REACHABLE,
			})
		}
	}
	return nil
}

func TestRefresh(t *testing.T) {
	for name, tt := range map[string]struct {
		host     string
		managers []string
		want     string
	}{
		"control port": {"a:2377", []string{"a:2377"}, "[tcp://b:2377 tcp://c:2378]"},
		"HTTPS port":   {"a:443", []string{"a:2377"}, "[tcp://b:443 tcp://c:443]"},
		"chosen host":  {"balancer:2377", nil, "[tcp://balancer:2377]"},
	} {
		dir := t.TempDir()
		store := contexts.Open(func(string) string { return dir })
		c := contexts.Context{
			Name: "shop", Hosts: []endpoint.Endpoint{{Scheme: endpoint.TCP, Addr: tt.host}}, Managers: tt.managers,
			CA: string(mtlstest.New(t, "c").RootPEM), Credential: contexts.Credential{Token: userkey.NewToken().Secret()},
		}
		if err := store.Put(c); err != nil {
			t.Fatal(err)
		}
		err := Refresh(t.Context(), daemon{managers: []string{"c:2378", "b:2377"}}, store, c)
		if c, _ = store.Get("shop"); err != nil || fmt.Sprint(c.Hosts) != tt.want {
			t.Errorf("%s: hosts %s, want %s; error %v", name, c.Hosts, tt.want, err)
		}
	}
}
