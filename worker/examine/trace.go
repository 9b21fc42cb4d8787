package examine

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/containerd/errdefs"

	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/port"
)

// Trace diagnoses the connections of a node's tasks; [ingress.Trace] implements it. Protocols are
// IP protocol numbers.
type Trace interface {
	// Connect attempts a connection from inside a task, and returns the reason if it fails.
	Connect(ctx context.Context, taskID string, protocol uint8, to netip.AddrPort) error
	// Listening returns the addresses on which a task listens on a port. The unspecified address
	// means all addresses.
	Listening(ctx context.Context, taskID string, protocol uint8, number uint16) ([]netip.Addr, error)
	// Ways lists problems with the tunnels to the given nodes. It also lists anything that causes this node
	// to drop forwarded traffic.
	Ways(ctx context.Context, nodeIDs []string) []string
}

// Tracer reports connection diagnostics for this node's tasks to the leader.
type Tracer struct {
	nodepb.UnimplementedTraceServiceServer
	Trace Trace
	// Names looks up a name as a task does. It is nil if tasks have no resolver.
	Names interface {
		LookUp(ctx context.Context, taskID, name string) ([]netip.Addr, error)
	}
}

// LookUpName resolves a name as a task does.
func (t Tracer) LookUpName(ctx context.Context, r *nodepb.LookUpNameRequest) (*nodepb.LookUpNameResponse, error) {
	if t.Names == nil {
		return &nodepb.LookUpNameResponse{Failure: "this node has no resolver for tasks"}, nil
	}
	found, err := t.Names.LookUp(ctx, r.GetTaskId(), r.GetName())
	resp := &nodepb.LookUpNameResponse{Addresses: formatAddrs(found)}
	if err != nil {
		resp.Failure = err.Error()
	}
	return resp, nil
}

// TryConnection connects from within a task.
func (t Tracer) TryConnection(ctx context.Context, r *nodepb.TryConnectionRequest) (*nodepb.TryConnectionResponse, error) {
	to, err := netip.ParseAddrPort(r.GetAddress())
	if err != nil {
		return nil, fmt.Errorf("address %q: want IP:PORT: %w", r.GetAddress(), errdefs.ErrInvalidArgument)
	}
	resp := &nodepb.TryConnectionResponse{}
	if err := t.Trace.Connect(ctx, r.GetTaskId(), port.IPProtocol(r.GetProtocol()), to); err != nil {
		resp.Failure = err.Error()
	}
	return resp, nil
}

// FindListeners returns the addresses on which a task listens on a port.
func (t Tracer) FindListeners(ctx context.Context, r *nodepb.FindListenersRequest) (*nodepb.FindListenersResponse, error) {
	if r.GetPort() == 0 || r.GetPort() > port.Max {
		return nil, fmt.Errorf("port %d: want 1 to %d: %w", r.GetPort(), port.Max, errdefs.ErrInvalidArgument)
	}
	at, err := t.Trace.Listening(ctx, r.GetTaskId(), port.IPProtocol(r.GetProtocol()), uint16(r.GetPort()))
	return &nodepb.FindListenersResponse{Addresses: formatAddrs(at)}, err
}

// CheckWays checks the tunnels to other nodes.
func (t Tracer) CheckWays(ctx context.Context, r *nodepb.CheckWaysRequest) (*nodepb.CheckWaysResponse, error) {
	return &nodepb.CheckWaysResponse{Findings: t.Trace.Ways(ctx, r.GetNodeIds())}, nil
}

func formatAddrs(addrs []netip.Addr) (list []string) {
	for _, a := range addrs {
		list = append(list, a.String())
	}
	return list
}
