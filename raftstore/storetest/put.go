package storetest

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// PutService creates a service, or writes back a service whose spec or associated fields were
// edited after it was read.
func PutService(svc *clusterpb.Service) *raftpb.Change {
	return state.PutService(&raftpb.PutService{
		Id: svc.GetId(), Version: svc.GetVersion(), Spec: svc.GetSpec(), Ports: svc.GetPorts(),
		Images: svc.GetImages(), Restarts: svc.GetRestarts(),
	})
}
