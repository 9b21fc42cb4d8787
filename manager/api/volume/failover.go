package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// Failovers implements FailoverService.
type Failovers struct {
	controlpb.UnimplementedFailoverServiceServer

	Volumes *Server
}

// PlanFailover describes the failover of a volume.
func (s Failovers) PlanFailover(ctx context.Context, r *controlpb.PlanFailoverRequest) (*controlpb.PlanFailoverResponse, error) {
	f, err := s.plan(ctx, s.Volumes.Store.State(), r.GetName(), r.GetForce())
	if err != nil {
		return nil, err
	}
	at := f.round.GetCapturedAt()
	return &controlpb.PlanFailoverResponse{
		Names: f.names, Target: lifecycle.NodeName(f.target), CapturedAt: at, Age: durationpb.New(max(time.Since(at.AsTime()), 0)), Warnings: f.warnings,
	}, nil
}

// StartFailover starts the failover of a group of volumes.
func (s Failovers) StartFailover(ctx context.Context, r *controlpb.StartFailoverRequest) (*controlpb.StartFailoverResponse, error) {
	return once.Write[*controlpb.StartFailoverResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			f, err := s.plan(ctx, st, cmp.Or(r.GetNames()...), r.GetForce())
			if err != nil {
				return nil, err
			}
			if !slices.Equal(f.names, r.GetNames()) {
				return nil, errtext.Preconditionf("the failover covers other volumes than those specified: plan it again")
			}
			return state.StartVolumeMove(f.names, &clusterpb.VolumeMove{
				Id: id.New(), Failover: true, Source: f.sourceID, Target: f.target.GetId(), MaxDowntime: durationpb.New(volume.DefaultMaxDowntime),
			}), nil
		},
		Answer: func(st *state.State, name string) (*controlpb.StartFailoverResponse, error) {
			v, _ := st.Volume(name)
			return &controlpb.StartFailoverResponse{MoveId: v.GetMove().GetId()}, nil
		},
	}.Do(ctx, s.Volumes.Store)
}

// failover is a requested failover. Its source is nil if that node was removed.
type failover struct {
	move

	sourceID string
	round    *clusterpb.StandbyRound
	// objections are the reasons why a service could not run after the failover.
	objections, warnings []string
}

func (s Failovers) plan(ctx context.Context, st *state.State, name string, force bool) (*failover, error) {
	f, err := newFailover(st, name)
	if err != nil {
		return nil, err
	}
	for _, member := range f.names {
		if err := f.checkVolume(member, isAdmin(ctx, st)); err != nil {
			return nil, err
		}
	}
	for svc := range st.Services() {
		if f.checkTasks(svc) {
			f.object(svc, s.Volumes.Objections(st, svc, f.target, time.Now())...)
			f.checkImages(svc)
		}
	}
	if len(f.objections) > 0 && !force {
		return nil, errtext.Preconditionf("%s; change that first, or use --force", strings.Join(f.objections, "; "))
	}
	if lifecycle.Connected(f.source) && f.source != f.target && volume.On(f.source, name) != nil {
		f.warnings = append(f.warnings, fmt.Sprintf(`node %s is not marked down: if it works, "muster volume move" loses no writes`, lifecycle.NodeName(f.source)))
	}
	if standby.IsPartial(st, name) {
		f.warnings = append(f.warnings, "the standby lacks other volumes of the same container, which do not fail over")
	}
	protections := state.VolumeProtections(st)
	if slices.ContainsFunc(f.names, func(member string) bool { return policy.TornCopies(protections[member], f.round, nil).Standby }) {
		f.warnings = append(f.warnings, "the standby "+policy.NotFrozen)
	}
	f.warnings = append(f.warnings, f.objections...)
	return f, nil
}

// newFailover finds the standby of a volume, and the other volumes of the same capture.
func newFailover(st *state.State, name string) (*failover, error) {
	v, err := find(st, name)
	if err := cmp.Or(err, feature.VolumeProtection.Require(st.Cluster(), "a failover"), checkCopyable(v)); err != nil {
		return nil, err
	}
	f := &failover{move: move{state: st}, sourceID: v.GetVolume().GetStandby().GetSource()}
	f.source, _ = st.Node(f.sourceID)
	f.target, f.round = state.Standby(st, name)
	switch hostname := lifecycle.NodeName(f.target); {
	case f.target == nil:
		return nil, errtext.Preconditionf(`volume %s has no standby: "muster volume update --standby NODE %[1]s" creates one`, name)
	case f.round == nil:
		return nil, errtext.Preconditionf("volume %s has no complete standby on node %s: %s", name, hostname, cmp.Or(v.GetStandby().GetProblem(), "the first round is in progress"))
	case !lifecycle.Connected(f.target):
		return nil, errtext.Preconditionf("the standby of volume %s is on node %s, which is down or disconnected", name, hostname)
	case !lifecycle.Active(f.target):
		return nil, errtext.Preconditionf(`the standby of volume %s is on node %s, which accepts no tasks: run "muster node update --availability active %[2]s"`, name, hostname)
	}
	for other := range st.Volumes() {
		if n, round := state.Standby(st, other.GetId()); n == f.target && round.GetCaptureId() == f.round.GetCaptureId() {
			f.names = append(f.names, other.GetId())
		}
	}
	return f, nil
}

// checkVolume rejects a volume that is busy. Only an admin may replace a standalone copy.
func (f *failover) checkVolume(name string, admin bool) error {
	v, replaced := view(f.state, name), volume.On(f.target, name)
	if err := checkCopyable(v); err != nil {
		return err
	}
	switch {
	case volume.Moving(v.GetVolume().GetMove()):
		return errCleaning(v)
	case volume.Restoring(v.GetVolume()):
		return errtext.Preconditionf(`volume %s is being restored: cancel that first with "muster volume backups restore --cancel %[1]s"`, name)
	case !admin && (replaced.GetStandalone() || volume.On(f.source, name).GetStandalone()):
		return errtext.Preconditionf("a copy of volume %s belongs to a node, not to the cluster: only an admin can replace it", name)
	case volume.IsExternal(replaced.GetSpec()):
		return errtext.Preconditionf("node %s has another volume %s, which is not on its disk: remove it there first", lifecycle.NodeName(f.target), name)
	case volume.HasData(replaced):
		f.warnings = append(f.warnings, fmt.Sprintf(`node %s has another copy of volume %s, which becomes a snapshot: see "muster volume snapshot ls %[2]s"`, lifecycle.NodeName(f.target), name))
	}
	return nil
}

func (f *failover) object(svc *clusterpb.Service, reasons ...string) {
	for _, reason := range reasons {
		objection := fmt.Sprintf("service %s could not run on node %s: %s", svc.GetSpec().GetName(), lifecycle.NodeName(f.target), reason)
		if !slices.Contains(f.objections, objection) {
			f.objections = append(f.objections, objection)
		}
	}
}

// checkTasks checks the volumes of a service's tasks, and reports whether any task follows the failover.
func (f *failover) checkTasks(svc *clusterpb.Service) (follows bool) {
	for t := range spec.NextTasks(svc, f.state.TasksOf(svc.GetId()), f.state.Nodes()) {
		var bound []string
		for _, name := range spec.VolumesOf(t, f.source) {
			if v, _ := f.state.Volume(name); spec.FollowsVolume(svc, t, name, v) {
				bound = append(bound, name)
			} else if f.has(name) && slices.Contains(spec.WritableVolumes(t, f.source), name) {
				f.object(svc, fmt.Sprintf("it uses a separate volume %s on each node, so its tasks do not follow the data", name))
			}
		}
		if slices.ContainsFunc(bound, f.has) {
			follows = true
			f.checkBound(svc, bound)
		}
	}
	if follows && kubepod.IsBare(svc) {
		f.warnings = append(f.warnings, fmt.Sprintf("service %s is a bare Pod, which cannot change its node: create it again afterwards", svc.GetSpec().GetName()))
		return false
	}
	return follows
}

// checkBound checks that the volumes that bind a task to a node will all be usable on the target.
func (f *failover) checkBound(svc *clusterpb.Service, names []string) {
	onTarget := func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == f.target.GetId() && !c.GetMissing() }
	for _, name := range names {
		v, _ := f.state.Volume(name)
		switch copies := state.VolumeCopies(f.state, name); {
		case !volume.Accessible(v, f.target):
			f.object(svc, fmt.Sprintf("the node is not in the topology that volume %s requires", name))
		case !f.has(name) && len(copies) > 0 && !slices.ContainsFunc(copies, onTarget):
			f.object(svc, fmt.Sprintf("it also needs volume %s, which has no standby from the same instant there", name))
		case volume.Unavailable(v) != "":
			f.warnings = append(f.warnings, fmt.Sprintf("service %s will wait, because volume %s %s", svc.GetSpec().GetName(), name, volume.Unavailable(v)))
		}
	}
}

// checkImages objects to a built or loaded image that no connected node has. A removed node leaves no record of where
// its images came from, so any other absent image causes a warning.
func (f *failover) checkImages(svc *clusterpb.Service) {
	for name := range pod.Images(svc.GetSpec().GetTask()) {
		ref, err := image.Parse(pod.Pinned(svc.GetImages(), name))
		if err != nil || ref.Digest == "" {
			continue
		}
		available, loaded := false, false
		for n := range f.state.Nodes() {
			for _, img := range n.GetImages() {
				if img.GetDigest() == ref.Digest.String() {
					available, loaded = available || lifecycle.Connected(n), loaded || img.GetLoaded()
				}
			}
		}
		switch {
		case available:
		case loaded:
			f.object(svc, fmt.Sprintf("its image %s was built or loaded, and no connected node has it", name))
		default:
			f.warnings = append(f.warnings, fmt.Sprintf("no connected node has the image of service %s, so it must be pulled or built again", svc.GetSpec().GetName()))
		}
	}
}
