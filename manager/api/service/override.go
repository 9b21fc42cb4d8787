package service

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/internal/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// ignoreGuards returns the change that turns off the port check and the traffic check for a service's current rollout,
// and lets that rollout continue.
func ignoreGuards(st *state.State, svc *clusterpb.Service, now time.Time) (*raftpb.Change, error) {
	name, u := svc.GetSpec().GetName(), svc.GetUpdate()
	if err := feature.NarrowGuards.Require(st.Cluster(), "--ignore-guards"); err != nil {
		return nil, fmt.Errorf(`%w; until then, use "muster service update --update-traffic-check=false %s"`, err, name)
	}
	status := proto.CloneOf(u)
	switch {
	case u.GetAutomaticRollback() && release.WasRolledBackTogether(st, svc):
		return nil, errtext.Preconditionf(`service %s was rolled back together with others: run "muster stack deploy --update-images --detach", and then this command`, name)
	case u.GetAutomaticRollback():
		return repeatUpdate(svc)
	case rollout.IsPaused(u.GetState()):
		status, _ = rollout.Resume(svc, now) // it fails only for a rollout that is not paused
		monitorAgain(st, svc, status)
	case rollout.IsOver(u.GetState()) && u.GetTraffic().GetResult() != clusterpb.TrafficVerdict_RESULT_FAILED && !u.GetIgnoreGuards():
		return nil, errtext.Preconditionf("service %s: no rollout is in progress, and no guard objects to the last one", name)
	}
	status.IgnoreGuards, status.Traffic, status.Blocked = true, nil, ""
	for _, e := range status.GetProgress() {
		if !e.GetFailed() {
			e.Err = "" // an overdue slot
		}
	}
	return state.SetUpdateStatus(svc, status), nil
}

// ignoreOrder returns the change that lets a service's new version start before its prerequisites.
func ignoreOrder(svc *clusterpb.Service) (*raftpb.Change, error) {
	if svc.GetPrerequisites() == nil {
		return nil, errtext.Preconditionf(`service %s waits for no other service of a deploy; to remove a dependency, use "muster service update --depends-on-rm"`,
			svc.GetSpec().GetName())
	}
	return state.ClearPrerequisites(svc, svc.GetPrerequisites().GetServices()), nil
}

// repeatUpdate returns the change that restores the spec of an update that was rolled back automatically.
func repeatUpdate(svc *clusterpb.Service) (*raftpb.Change, error) {
	history := svc.GetHistory()
	if len(history) == 0 || history[len(history)-1].GetOutcome() != clusterpb.SpecRecord_OUTCOME_ROLLED_BACK {
		return nil, errtext.Preconditionf("service %s has changed since its update was rolled back: repeat the update with --detach, and then this command",
			svc.GetSpec().GetName())
	}
	failed := history[len(history)-1]
	return state.PutService(&raftpb.PutService{
		Id: svc.GetId(), Version: svc.GetVersion(), Spec: failed.GetSpec(), Ports: rollout.Ports(failed), Images: failed.GetImages(),
		Restarts: failed.GetRestarts(), Files: failed.GetFiles(), DockerForm: failed.GetDockerForm(), IgnoreGuards: true,
	}), nil
}
