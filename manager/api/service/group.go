package service

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// takeGroupAlong lets the services of the image group of svc follow its rollback, if the user may roll all of them back.
// It returns warnings that name the services that follow and those that do not.
func takeGroupAlong(ctx context.Context, st *state.State, svc *clusterpb.Service, rollback *raftpb.PutService) (warnings []string) {
	rollback.ImageGroup = svc.GetImageGroup().GetName()
	if rollback.GetImageGroup() == "" {
		return nil
	}
	after, err := raftstore.DryRun(st, state.PutService(rollback))
	if err != nil {
		return nil // the write reports it
	}
	restored, _ := after.Service(svc.GetId())
	rest := release.StillOnRelease(after, restored)
	isForbidden := func(other *clusterpb.Service) bool {
		_, err := once.DryRun(ctx, after, func(*state.State) (*raftpb.Change, error) {
			return state.PutService(release.RestoreBefore(other, restored)), nil
		})
		return err != nil
	}
	undo := "muster stack rollback " + stack.Of(svc.GetSpec())
	if slices.ContainsFunc(rest, isForbidden) {
		rollback.ImageGroup = ""
		return []string{fmt.Sprintf("other services with the same image keep their version of that deploy; %q undoes the whole deploy", undo)}
	}
	var following, staying []string
	for _, other := range rest {
		if release.KeepsRelease(after, other) {
			staying = append(staying, other.GetSpec().GetName())
		} else {
			following = append(following, other.GetSpec().GetName())
		}
	}
	if len(following) > 0 {
		warnings = append(warnings, "these services have the same image and changed in the same deploy, so they are rolled back too: "+strings.Join(following, ", "))
	}
	if len(staying) > 0 {
		warnings = append(warnings, fmt.Sprintf("these services have the same image, but keep their version because they have a volume: %s; %q undoes the whole deploy",
			strings.Join(staying, ", "), undo))
	}
	return warnings
}
