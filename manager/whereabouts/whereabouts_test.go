package whereabouts

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// fakeHosts records which node serves each control address with its own certificate.
type fakeHosts struct {
	*controltest.Store

	port *bufconn.Listener
	at   sync.Map // address → id of the node
}

// run runs address verification in a synctest bubble with nodes n1 and n2.
func run(t *testing.T, at map[string]string, f func(*fakeHosts)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := &fakeHosts{Store: controltest.NewStore(), port: bufconn.Listen(1 << 16)}
		for addr, id := range at {
			m.at.Store(addr, id)
		}
		server := grpc.NewServer()
		go func() { _ = server.Serve(m.port) }()
		defer server.Stop()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- Run(ctx, Config{Store: m, Node: m.node, Log: slog.New(slog.DiscardHandler)}) }()
		defer func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}()
		f(m)
	})
}

// node connects to addr. The connection fails unless the node there has the given ID.
func (m *fakeHosts) node(id, addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			if actual, _ := m.at.Load(addr); actual != id {
				return nil, errors.New("it shows another certificate, or none")
			}
			return m.port.DialContext(ctx)
		}))
}

func (m *fakeHosts) reportAddresses(t *testing.T, id, dataAddr string, addrs ...string) {
	t.Helper()
	err := m.Propose(t.Context(), state.PutNode(&raftpb.PutNode{Id: id, Version: m.version(id)}), state.ObserveNode(&raftpb.ObserveNode{
		Id: id, Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		Description: &clusterpb.NodeDescription{ControlAddr: dataAddr + ":2377", DataAddr: dataAddr, Addresses: addrs},
	}))
	if err != nil {
		t.Fatal(err)
	}
}

func (m *fakeHosts) version(id string) uint64 {
	n, _ := m.State().Node(id)
	return n.GetVersion()
}

func (m *fakeHosts) expect(t *testing.T, id string, want ...string) {
	t.Helper()
	if n, _ := m.State().Node(id); !slices.Equal(n.GetFound(), want) {
		t.Errorf("%s is at %q, want %q", id, n.GetFound(), want)
	}
}

// TestNodeCannotClaimForeignAddress checks that a node cannot claim the address of another node or of an
// external host.
func TestNodeCannotClaimForeignAddress(t *testing.T) {
	run(t, map[string]string{"192.0.2.1:2377": "n1", "[2001:db8::1]:2377": "n1", "192.0.2.2:2377": "n2"}, func(m *fakeHosts) {
		m.reportAddresses(t, "n1", "192.0.2.1", "2001:db8::1", "192.0.2.2", "203.0.113.9")
		m.reportAddresses(t, "n2", "192.0.2.2")
		time.Sleep(timeout + time.Second)
		m.expect(t, "n1", "192.0.2.1", "2001:db8::1")
		m.expect(t, "n2", "192.0.2.2")

		// An address moves, as with keepalived.
		m.at.Store("192.0.2.100:2377", "n2")
		m.reportAddresses(t, "n2", "192.0.2.2", "192.0.2.100")
		synctest.Wait()
		m.expect(t, "n2", "192.0.2.100", "192.0.2.2")
	})
}

// TestAddressesAreVerifiedAgain checks that a failed address is retried soon and a verified address is
// eventually rechecked.
func TestAddressesAreVerifiedAgain(t *testing.T) {
	run(t, map[string]string{}, func(m *fakeHosts) {
		m.reportAddresses(t, "n1", "192.0.2.1")
		time.Sleep(timeout + time.Second/2)
		m.expect(t, "n1")
		m.at.Store("192.0.2.1:2377", "n1")
		time.Sleep(minRetry)
		m.expect(t, "n1", "192.0.2.1")
		m.at.Delete("192.0.2.1:2377") // reassigned, but the node still reports it
		time.Sleep(period + timeout)
		m.expect(t, "n1")
	})
}
