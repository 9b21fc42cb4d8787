package admit

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/warning"
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// fallbackWarnings reviews the spec that a failed update returns to. Usually that is the spec before the update, which
// needs no review. After an unfinished or failed rollout, it is an older one.
func fallbackWarnings(r Result, s Service) (all []Objection) {
	config := rollout.Config(s.New)
	rollsBack := config.GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK || config.GetCanary() > 0
	if !s.replacesTasks() || !rollsBack || claims.Fallback(s.New) == nil {
		return nil
	}
	target := rollout.Retreat(s.New)
	if proto.Equal(target.GetSpec(), s.Old.GetSpec()) {
		return nil
	}
	change := state.PutService(&raftpb.PutService{
		Id: s.New.GetId(), Version: s.New.GetVersion(), Spec: target.GetSpec(), Images: target.GetImages(), Files: target.GetFiles(),
		Rollback: true,
	})
	after, err := raftstore.DryRun(r.After, change)
	if err != nil {
		return nil // the rollout would stop instead, and report this error
	}
	restored, _ := after.Service(s.New.GetId())
	back := Result{Change: change, Before: r.Before, After: after, Services: []Service{{s.Old, restored}}}
	known := r.objections(r.origin, RisksData)
	for _, o := range back.objections(r.origin, RisksData) {
		isSame := func(other Objection) bool { return other.Subject == o.Subject && slices.Equal(other.Text, o.Text) }
		if !slices.ContainsFunc(known, isSame) {
			condition := warning.Textf("if the update of service %s fails, it rolls back to number %d: ", s.New.GetSpec().GetName(), target.GetNumber())
			all = append(all, Objection{Text: append(condition, o.Text...)})
		}
	}
	return all
}

// fallbackFenceWarnings explains why the standby controller orders no lease during a rollout.
func fallbackFenceWarnings(r Result, s Service) (warnings []string) {
	reason := lease.Obstacle(claims.Fallback(s.New))
	if reason == "" {
		return nil
	}
	names := standby.Written(r.After, s.New, claims.Fallback(s.New))
	if len(names) == 0 {
		return nil
	}
	covered := standby.FailsOver(r.After)
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !covered[name] }) {
		warnings = append(warnings, fmt.Sprintf("volume %s fails over automatically only after the update of service %s has "+
			"completed, because a rollback restores a spec that cannot be fenced: %s", name, s.New.GetSpec().GetName(), reason))
	}
	return warnings
}
