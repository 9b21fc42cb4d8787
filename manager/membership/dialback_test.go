package membership

import (
	"context"
	"net"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	memberpb "github.com/muster/muster/proto/member/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

func TestDialBackRejections(t *testing.T) {
	m := serverFor(t, role.Worker)
	m.Node = func(_, addr string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }))
	}
	if err := m.store.Propose(t.Context(), state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Description: &clusterpb.NodeDescription{Hostname: "one"}})); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		node, addr string
		is         func(error) bool
	}{
		"registered node": {"n1", "192.0.2.1:2377", errdefs.IsAlreadyExists},
		"host name":       {"n2", "two:2377", errdefs.IsInvalidArgument},
		"another server":  {"n2", "192.0.2.2:2377", errdefs.IsFailedPrecondition},
	} {
		if _, err := m.DialBack(callerContext(t, tt.node), &memberpb.DialBackRequest{Addr: tt.addr}); !tt.is(err) {
			t.Errorf("%s: unexpected result %v", name, err)
		}
	}
}
