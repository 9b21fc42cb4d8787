package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	durationpb "google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/internal/volume/restart"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// maxMoved is the maximum number of volumes in one move.
const maxMoved = 128

// MoveVolumes starts a move, unless a service could not run after it.
func (s *Server) MoveVolumes(ctx context.Context, r *controlpb.MoveVolumesRequest) (*controlpb.MoveVolumesResponse, error) {
	names := slices.Compact(slices.Sorted(slices.Values(r.GetNames())))
	if len(names) == 0 || len(names) > maxMoved {
		return nil, fmt.Errorf("%d volumes: move 1 to %d at a time: %w", len(names), maxMoved, errdefs.ErrInvalidArgument)
	}
	downtime := cmp.Or(r.GetMaxDowntime(), durationpb.New(volume.DefaultMaxDowntime))
	if downtime.AsDuration() < time.Second {
		return nil, fmt.Errorf("maximum downtime %s: use at least 1s: %w", downtime.AsDuration(), errdefs.ErrInvalidArgument)
	}
	for _, name := range names {
		if err := checkSource(ctx, s.Store.State(), s.Node, name); err != nil {
			return nil, err
		}
	}
	if err := s.checkSnapshots(ctx, names, r.GetDiscardSnapshots()); err != nil {
		return nil, err
	}
	return once.Write[*controlpb.MoveVolumesResponse]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			m, err := newMove(st, names, r.GetNode())
			if err != nil {
				return nil, err
			}
			return state.StartVolumeMove(names, &clusterpb.VolumeMove{
				Id: id.New(), Source: m.source.GetId(), SourceAddr: m.source.GetDescription().GetControlAddr(), Target: m.target.GetId(), MaxDowntime: downtime,
			}), cmp.Or(s.checkServices(m), m.checkRestarts("move", m.unmetDependency))
		},
		Answer: func(st *state.State, name string) (*controlpb.MoveVolumesResponse, error) {
			v, _ := st.Volume(name)
			return &controlpb.MoveVolumesResponse{MoveId: v.GetMove().GetId()}, nil
		},
	}.Do(ctx, s.Store)
}

// checkSnapshots rejects a move that would delete held snapshots, or others without discard. It ignores an unreachable
// source, whose move fails anyway.
func (s *Server) checkSnapshots(ctx context.Context, names []string, discard bool) error {
	for _, name := range names {
		source := state.SoleVolumeHolder(s.Store.State(), name)
		if source == nil {
			continue
		}
		listed, _ := s.listOn(ctx, source, name)
		list := listed.GetSnapshots()
		if err := refuseHeld(s.Store.State(), list...); err != nil {
			return err
		}
		if len(list) > 0 && !discard {
			return errtext.Preconditionf(`volume %s has snapshots, which do not move: save them with "muster volume backup --from-snapshot" if necessary, and add --discard-snapshots`, name)
		}
	}
	return nil
}

// move is a requested volume move.
type move struct {
	state          *state.State
	names          []string
	source, target *clusterpb.Node
}

// newMove finds the source and target nodes, and rejects volumes that cannot be moved between them.
func newMove(st *state.State, names []string, to string) (*move, error) {
	target, err := lookup.Node(st, to)
	if err != nil {
		return nil, err
	}
	m := &move{state: st, names: names, target: target}
	for _, name := range names {
		v, err := find(st, name)
		if err != nil {
			return nil, err
		}
		if err := cmp.Or(checkCopyable(v), m.checkHolder(v), checkTopology(v.GetVolume(), target)); err != nil {
			return nil, err
		}
		m.source = state.SoleVolumeHolder(st, name)
	}
	if !lifecycle.TakesTasks(target) {
		return nil, errtext.Preconditionf("node %s does not accept tasks: choose a target node that is ready and active",
			state.NodeName(st, target.GetId()))
	}
	return m, nil
}

func (m *move) checkHolder(v *controlpb.VolumeView) error {
	name := v.GetVolume().GetId()
	onTarget := volume.On(m.target, name)
	switch source := state.SoleVolumeHolder(m.state, name); {
	case volume.Moving(v.GetVolume().GetMove()):
		return errCleaning(v)
	case len(volume.Missing(v.GetVolume())) > 0:
		return errtext.Preconditionf(`the copy of volume %s on node %s is missing: restore it, or discard it with "muster volume choose"`, name, volume.Missing(v.GetVolume())[0].GetHostname())
	case source == nil && len(v.GetHolders()) > 1:
		return errtext.Preconditionf(`nodes %s each have a volume %s of their own: copy one with backup and restore, or select one with "muster volume choose"`, holderNames(v), name)
	case source == nil:
		return errtext.Preconditionf("no node has created volume %s yet: there is nothing to move", name)
	case source.GetId() == m.target.GetId():
		return errtext.Preconditionf("volume %s is already on node %s", name, lifecycle.NodeName(source))
	case volume.Superseded(v.GetVolume(), m.target.GetId()) && feature.VolumeCopyRemoval.In(m.state.Cluster()):
		return errtext.Preconditionf(`node %s has another copy of volume %s: delete it first with "muster volume rm --node %[1]s %[2]s"`, lifecycle.NodeName(m.target), name)
	case onTarget.GetStandalone() && volume.HasData(onTarget):
		return errtext.Preconditionf(`containers on node %s have written to a separate volume %s: run "muster volume rm %[2]s" there first`, lifecycle.NodeName(m.target), name)
	case onTarget != nil && !onTarget.GetStandalone(): // the target deletes an empty standalone copy
		return errtext.Preconditionf("node %s has another copy of volume %s: delete its directory there and restart the daemon first", lifecycle.NodeName(m.target), name)
	case lifecycle.Down(source):
		return errtext.Preconditionf("volume %s is on node %s, which is down", name, lifecycle.NodeName(source))
	case m.source != nil && source.GetId() != m.source.GetId():
		return errtext.Preconditionf("volumes %s and %s are on different nodes: move them one after the other", m.names[0], name)
	}
	return nil
}

func errCleaning(v *controlpb.VolumeView) error {
	return errtext.Preconditionf("node %s has yet to remove its old copy of volume %s: wait for it, or remove that node", v.GetMoveSource(), v.GetVolume().GetId())
}

// checkServices rejects a move if a task that uses the volumes could not run on the target node.
func (s *Server) checkServices(m *move) error {
	for t := range m.state.TasksOn(m.source.GetId()) {
		if svc, _ := m.state.Service(t.GetServiceId()); kubepod.IsBare(svc) && lifecycle.Wanted(t) && slices.ContainsFunc(spec.VolumesOf(t, m.source), m.has) {
			return errtext.Preconditionf("service %s is a bare Pod, which cannot follow its volume to another node: delete the Pod first", t.GetServiceName())
		}
	}
	for svc := range m.state.Services() {
		concerned := false
		for t := range spec.NextTasks(svc, m.state.TasksOf(svc.GetId()), m.state.Nodes()) {
			if oneoff.Source(svc.GetSpec()) != "" || !slices.ContainsFunc(spec.VolumesOf(t, m.source), m.has) {
				continue
			}
			concerned = true
			if err := m.checkTask(svc, t); err != nil {
				return err
			}
		}
		if !concerned {
			continue
		}
		if objections := s.Objections(m.state, svc, m.target, time.Now()); len(objections) > 0 {
			return errtext.Preconditionf("service %s could not run on node %s: %s", svc.GetSpec().GetName(), state.NodeName(m.state, m.target.GetId()), strings.Join(objections, "; "))
		}
	}
	return nil
}

// CheckRestarts returns FailedPrecondition if a running task that uses one of the volumes would not be replaced after it
// was stopped for a restore.
func CheckRestarts(st *state.State, names []string) (err error) {
	obstacle := func(svc *clusterpb.Service, t *clusterpb.Task) string {
		if !lifecycle.Serving(t) {
			return ""
		}
		return restart.Obstacle(svc.GetSpec(), st.ServiceByName)
	}
	for n := range st.Nodes() {
		if m := (&move{state: st, names: names, source: n}); !lifecycle.Down(n) {
			err = cmp.Or(err, m.checkRestarts("restore", obstacle))
		}
	}
	return err
}

// RestartWarnings names the serving tasks that would wait for a dependency after a restore of the volumes.
func RestartWarnings(st *state.State, names []string) (warnings []string) {
	tasks := state.VolumeTasks(st)
	for _, name := range names {
		for _, t := range tasks[name] {
			svc, _ := st.Service(t.GetServiceId())
			n, _ := st.Node(t.GetNodeId())
			if reason := order.ForMove(svc.GetSpec(), st); reason != "" && lifecycle.TakesConnections(t, n) {
				warnings = append(warnings, fmt.Sprintf("task %s serves now, but after the restore it may be %s", pod.ShortName(t), reason))
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

func (m *move) unmetDependency(svc *clusterpb.Service, _ *clusterpb.Task) string {
	return order.ForMove(svc.GetSpec(), m.state)
}

// checkRestarts rejects stopping a task whose replacement could not start on any node. awaited describes the dependency
// that forbids it, or returns "".
func (m *move) checkRestarts(operation string, awaited func(*clusterpb.Service, *clusterpb.Task) string) error {
	for t := range m.state.TasksOn(m.source.GetId()) {
		names := spec.VolumesOf(t, m.source)
		if !lifecycle.Wanted(t) || !slices.ContainsFunc(names, m.has) {
			continue
		}
		svc, _ := m.state.Service(t.GetServiceId())
		if kubepod.IsBare(svc) {
			return errtext.Preconditionf("service %s is a bare Pod, which could not start again after the %s: delete the Pod first", t.GetServiceName(), operation)
		}
		if reason := awaited(svc, t); reason != "" {
			return errtext.Preconditionf("task %s could not start again after the %s: it would be %s", pod.ShortName(t), operation, reason)
		}
		for _, name := range names {
			if v, _ := m.state.Volume(name); volume.Availability(v) == volume.Pause {
				return errtext.Preconditionf("task %s could not start again after the %s: its volume %s is paused", pod.ShortName(t), operation, name)
			}
		}
	}
	return nil
}

func (m *move) has(name string) bool { return slices.Contains(m.names, name) }

// checkTask rejects a move if the task would not follow a moved volume, or if another of its volumes stays on the
// source node and pins the task there.
func (m *move) checkTask(svc *clusterpb.Service, t *clusterpb.Task) error {
	for _, name := range spec.VolumesOf(t, m.source) {
		v, _ := m.state.Volume(name)
		binds := !spec.IsGlobal(svc.GetSpec()) && spec.FollowsVolume(svc, t, name, v)
		switch nodeVolume := volume.On(m.source, name); {
		case m.has(name) && !binds:
			return errtext.Preconditionf("service %s uses a separate volume %s on each node, so its task would not move with the volume", t.GetServiceName(), name)
		case !m.has(name) && binds && nodeVolume != nil && (!volume.IsExternal(nodeVolume.GetSpec()) || volume.HasData(nodeVolume)):
			return errtext.Preconditionf("service %s needs volume %s on the same node: specify it too", t.GetServiceName(), name)
		}
		if err := checkTopology(v, m.target); err != nil {
			return err
		}
	}
	return nil
}

// CancelVolumeMove cancels a move. The volumes stay on the source node.
func (s *Server) CancelVolumeMove(ctx context.Context, r *controlpb.CancelVolumeMoveRequest) (*controlpb.CancelVolumeMoveResponse, error) {
	_, err := once.Write[string]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			v, err := find(st, r.GetName())
			m := v.GetVolume().GetMove()
			switch {
			case err != nil:
				return nil, err
			case !volume.Moving(m):
				return nil, errtext.Preconditionf("volume %s is not being moved", r.GetName())
			case !volume.Reversible(m):
				return nil, errtext.Preconditionf("volume %s has been handed over to node %s: move it back afterwards, or remove that node if it is lost", r.GetName(), v.GetMoveTarget())
			}
			return state.AdvanceVolumeMove(m, volume.Failed, "it was cancelled"), nil
		},
		Answer: once.ID,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.CancelVolumeMoveResponse{}, nil
}
