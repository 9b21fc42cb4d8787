package upgrade

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/dispatcher/rpcerror"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestFinalizeNeedsEveryManager(t *testing.T) {
	old, current := &upgradepb.Program{Version: "1", MaxFormat: format.First}, &upgradepb.Program{Version: "2", MaxFormat: format.Newest}
	for name, tt := range map[string]struct {
		running, installed *upgradepb.Program // of m2
		err                error
		dryRun             bool
		wantErr            string
	}{
		"all managers upgraded":      {running: current, installed: current},
		"dry run":                    {running: current, installed: current, dryRun: true},
		"old version running":        {running: old, installed: current, wantErr: "runs an older version"},
		"too old for the query":      {err: rpcerror.FromWire(status.Error(codes.PermissionDenied, "it is for nobody")), wantErr: "runs an older version"},
		"old version installed":      {running: current, installed: old, wantErr: "has version 1 installed"},
		"installed binary is broken": {running: current, wantErr: "could not restart"},
		"manager is down":            {err: errdefs.ErrUnavailable, wantErr: "does not respond"},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := storetest.New(t)
			if err := store.Propose(t.Context(), state.CreateCluster(&raftpb.CreateCluster{Id: "c"}),
				state.PutNode(&raftpb.PutNode{Id: "m1", Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}),
				state.PutNode(&raftpb.PutNode{Id: "m2", Role: clusterpb.NodeRole_NODE_ROLE_MANAGER}),
				state.PutNode(&raftpb.PutNode{Id: "w1", Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
			); err != nil {
				t.Fatal(err)
			}
			responses := map[string]*upgradepb.GetProgramResponse{
				"m1": {Running: current, Installed: current}, "m2": {Running: tt.running, Installed: tt.installed},
			}
			s := &Server{Store: store, Ask: func(_ context.Context, n *clusterpb.Node) (*upgradepb.GetProgramResponse, error) {
				return responses[n.GetId()], map[string]error{"m2": tt.err}[n.GetId()]
			}}
			_, err := s.FinalizeUpgrade(t.Context(), &upgradepb.FinalizeUpgradeRequest{DryRun: tt.dryRun})
			if rejected := errdefs.IsFailedPrecondition(err) && strings.Contains(err.Error(), "(m2) "+tt.wantErr); rejected != (tt.wantErr != "") {
				t.Errorf("%s: %v, want %q", name, err, tt.wantErr)
			}
			if raised := format.Of(store.State().Cluster()) == format.Newest; raised != (tt.wantErr == "" && !tt.dryRun) {
				t.Errorf("%s: raised = %t, %v", name, raised, err)
			}
		})
	}
}
