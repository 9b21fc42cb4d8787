package node

import (
	"fmt"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/manager/forward"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
)

// registerTargets registers what this node answers to calls that name it,
// whether they come from its own socket or through a manager.
func registerTargets(s grpc.ServiceRegistrar, m *member) {
	statspb.RegisterStatsServiceServer(s, m.stats)
	nodepb.RegisterTraceServiceServer(s, tracing{machine: m.machine})
	registerWhy(s, m)
}

// route returns the handler of the calls that neither socket nor port answer
// themselves: those for a certain node, and those for the leader. A worker
// refuses what is not for itself with an error of that kind.
func route(m *member, kind error) grpc.StreamHandler {
	relay := forward.Relay{Self: m.identity().NodeID, Inside: m.targets.Conn, Dial: m.connect.relaying}
	if m.manager == nil {
		refusal := func() error {
			return fmt.Errorf("this node is a worker, which knows only its own tasks: run the command on a manager (%s): %w",
				list(m.managers()), kind)
		}
		relay.Find = func(string) (*clusterpb.Node, error) { return nil, refusal() }
		return relay.Handler(func(any, grpc.ServerStream) error { return refusal() })
	}
	relay.Find = func(nodeID string) (*clusterpb.Node, error) {
		n, ok := m.store.State().Node(nodeID)
		if !ok {
			return nil, fmt.Errorf("no node has the id %q: %w", nodeID, errdefs.ErrNotFound)
		}
		return n, nil
	}
	return relay.Handler(m.manager.Handler())
}
