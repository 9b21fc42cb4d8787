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
	"github.com/muster/muster/internal/volume/lease"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/writer"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/volume/application"
	"github.com/muster/muster/manager/internal/volume/copies"
	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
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
	f, err := s.Volumes.planFailover(ctx, s.Volumes.Store.State(), r.GetName(), r.GetForce())
	if err != nil {
		return nil, err
	}
	if !r.GetHostOff() {
		f.Warnings = append(f.Warnings, s.leaseWarnings(ctx, s.Volumes.Store.State(), f.Names)...)
	}
	at := f.Round.GetCapturedAt()
	return &controlpb.PlanFailoverResponse{
		Names: f.Names, Target: lifecycle.NodeName(f.Target), CapturedAt: at, Age: durationpb.New(max(time.Since(at.AsTime()), 0)), Warnings: f.Warnings,
	}, nil
}

// StartFailover starts the failover of a group of volumes.
func (s Failovers) StartFailover(ctx context.Context, r *controlpb.StartFailoverRequest) (*controlpb.StartFailoverResponse, error) {
	return once.Write[*controlpb.StartFailoverResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			if r.GetIfLost() && !slices.ContainsFunc(r.GetNames(), func(name string) bool { return copies.Lost(st, name) }) {
				return nil, errtext.Preconditionf("volume %s is not lost", cmp.Or(r.GetNames()...))
			}
			f, err := s.Volumes.planFailover(ctx, st, cmp.Or(r.GetNames()...), r.GetForce())
			if err != nil {
				return nil, err
			}
			if !slices.Equal(f.Names, r.GetNames()) {
				return nil, errtext.Preconditionf("the failover covers other volumes than those specified: plan it again")
			}
			m := f.Move(id.New())
			m.AwaitsLease = !r.GetHostOff() && areLeased(st, f.Names)
			return state.StartVolumeMove(f.Names, m), nil
		},
		Answer: func(st *state.State, name string) (*controlpb.StartFailoverResponse, error) {
			v, _ := st.Volume(name)
			return &controlpb.StartFailoverResponse{MoveId: v.GetMove().GetId()}, nil
		},
	}.Do(ctx, s.Volumes.Store)
}

func areLeased(st *state.State, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !standby.IsLeased(st, name) })
}

// leaseWarnings describes the lease for which the failover of a group waits, or the risk of a group without a fence.
func (s Failovers) leaseWarnings(ctx context.Context, st *state.State, names []string) []string {
	name := names[0]
	v, _ := st.Volume(name)
	source, _ := st.Node(v.GetStandby().GetSource())
	switch armed, _ := state.FenceArmed(st, name); {
	case areLeased(st, names) && (armed || source == nil):
		status, err := s.Volumes.Grantors.Status(ctx, st, name)
		if err != nil {
			return []string{writer.UnreachableWarning(name, state.NodeName(st, v.GetStandby().GetSource()))}
		}
		if status.Warning != "" {
			return []string{status.Warning}
		}
	case state.LeaseExtended(st, name):
		return []string{lease.ExtendedWarning(name)}
	case lifecycle.Down(source):
		return []string{writer.UnreachableWarning(name, lifecycle.NodeName(source))}
	}
	return nil
}

// obstaclesOf returns a function that adds its standby's obstacles to a view. names, if any, limit it to those volumes.
func obstaclesOf(st *state.State, names ...string) func(*controlpb.VolumeView) *controlpb.VolumeView {
	c := failover.At(st, time.Now())
	automatic := make(map[string]string)
	for _, a := range standby.Assessments(c, names...) {
		for _, name := range a.Names {
			automatic[name] = a.Obstacle
		}
	}
	return func(v *controlpb.VolumeView) *controlpb.VolumeView {
		if v.GetStandby() != nil {
			v.Standby.Obstacle = standby.Obstacle(c, v.GetVolume())
			v.Standby.AutomaticObstacle = automatic[v.GetVolume().GetId()]
		}
		return v
	}
}

// planFailover adds the checks that depend on the caller, or on another operation.
func (s *Server) planFailover(ctx context.Context, st *state.State, name string, force bool) (*failover.Plan, error) {
	v, err := find(st, name)
	if err := cmp.Or(err, feature.VolumeProtection.Require(st.Cluster(), "a failover"), checkCopyable(v)); err != nil {
		return nil, err
	}
	if kept := v.GetStandby(); kept != nil && kept.GetRound() == nil {
		return nil, errtext.Preconditionf("volume %s has no complete standby on node %s: %s", name, kept.GetHostname(), cmp.Or(kept.GetProblem(), "the first round is in progress"))
	}
	f, err := failover.At(st, time.Now()).Plan(name)
	if err != nil {
		return nil, err
	}
	source, _ := st.Node(v.GetVolume().GetStandby().GetSource())
	for _, member := range f.Names {
		if err := checkReplaceable(view(st, member), isAdmin(ctx, st), source, f.Target); err != nil {
			return nil, err
		}
	}
	if len(f.Objections) > 0 && !force {
		return nil, errtext.Preconditionf("%s; change that first, or use --force", strings.Join(f.Objections, "; "))
	}
	if lifecycle.Connected(source) && source != f.Target && volume.On(source, name) != nil {
		f.Warnings = append(f.Warnings, fmt.Sprintf(`node %s is not marked down: if it works, "muster volume move" loses no writes`, lifecycle.NodeName(source)))
	}
	if standby.IsPartial(st, name) {
		f.Warnings = append(f.Warnings, "the standby lacks other volumes of the same container, which do not fail over")
	}
	protections := state.VolumeProtections(st)
	if slices.ContainsFunc(f.Names, func(member string) bool { return policy.TornCopies(protections[member], f.Round, nil).Standby }) {
		f.Warnings = append(f.Warnings, "the standby "+policy.NotFrozen)
	}
	if mismatch := application.Of(st, f.Names...).MismatchAt("standby", "", f.Round.GetCapturedAt().AsTime()); mismatch != "" {
		f.Warnings = append(f.Warnings, mismatch)
	}
	f.Warnings = append(f.Warnings, f.Objections...)
	return f, nil
}

// checkReplaceable rejects a volume that is busy. Only an admin may replace a standalone copy.
func checkReplaceable(v *controlpb.VolumeView, admin bool, source, target *clusterpb.Node) error {
	switch name, err := v.GetVolume().GetId(), checkCopyable(v); {
	case err != nil:
		return err
	case volume.Moving(v.GetVolume().GetMove()):
		return errCleaning(v)
	case !admin && (volume.On(target, name).GetStandalone() || volume.On(source, name).GetStandalone()):
		return errtext.Preconditionf("a copy of volume %s belongs to a node, not to the cluster: only an admin can replace it", name)
	}
	return nil
}
