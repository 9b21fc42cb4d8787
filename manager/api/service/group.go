package service

import (
	"context"
	"slices"

	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// takeGroupAlong lets the services of the image group of svc follow its rollback, if the user may roll all of them back.
func takeGroupAlong(ctx context.Context, st *state.State, svc *clusterpb.Service, rollback *raftpb.PutService) {
	rollback.ImageGroup = svc.GetImageGroup().GetName()
	if rollback.GetImageGroup() == "" {
		return
	}
	after, err := raftstore.DryRun(st, state.PutService(rollback))
	if err != nil {
		return // the write reports it
	}
	restored, _ := after.Service(svc.GetId())
	isForbidden := func(other *clusterpb.Service) bool {
		_, err := once.DryRun(ctx, after, func(*state.State) (*raftpb.Change, error) {
			return state.PutService(release.RestoreBefore(other, restored)), nil
		})
		return err != nil
	}
	if slices.ContainsFunc(release.StillOnRelease(after, restored), isForbidden) {
		rollback.ImageGroup = ""
	}
}
