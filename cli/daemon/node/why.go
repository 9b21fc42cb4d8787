package node

import (
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/manager/why"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/examine"
)

// registerWhy registers what answers the "why" commands.
func registerWhy(s grpc.ServiceRegistrar, m *member) {
	nodes := why.Nodes{
		Self: m.identity().NodeID, Local: examiner(m), Client: m.connect.node, Dial: m.node.cfg.Network.Dial, Credentials: m.holder.Current,
	}
	whypb.RegisterExamineServiceServer(s, nodes.Local)
	if m.store != nil {
		whypb.RegisterWhyServiceServer(s, &why.Manager{Store: m.store, Nodes: nodes})
	} else {
		whypb.RegisterWhyServiceServer(s, &why.Worker{Name: m.node.cfg.Name, Nodes: nodes, Managers: m.managers})
	}
}

// examiner finds out what is wrong with this node.
func examiner(m *member) *examine.Server {
	return &examine.Server{
		Plane: m.machine.Plane, Names: m.machine.Names, Logs: m.machine.Logs, Failures: m.machine.Troubles.Failures,
		Expires: func() time.Time { return m.holder.Current().NotAfter() },
		LeaderIndex: func() uint64 {
			if m.store == nil || !m.store.IsLeader() {
				return 0
			}
			return m.store.State().Index
		},
	}
}
