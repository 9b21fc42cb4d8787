package volume

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/manager/internal/volume/protect"
	"github.com/muster/muster/manager/internal/volume/standby"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// view returns a volume for display, without its users. It returns nil if the volume does not
// exist.
func view(st *state.State, name string) *controlpb.VolumeView {
	v := &controlpb.VolumeView{Backup: state.VolumeBackupStatus(st, name), BackupTest: state.VolumeBackupTest(st, name)}
	for _, n := range state.VolumeHolders(st, name) {
		v.Holders = append(v.Holders, &controlpb.VolumeHolder{
			NodeId: n.GetId(), Hostname: state.NodeName(st, n.GetId()), Down: lifecycle.Down(n), Volume: volume.On(n, name),
		})
	}
	recorded, ok := st.Volume(name)
	v.Volume = proto.CloneOf(recorded)
	if len(v.GetHolders()) > 0 {
		last := v.GetHolders()[0].GetVolume()
		if !ok {
			v.Volume = &clusterpb.Volume{Id: name, Spec: proto.CloneOf(last.GetSpec())}
		}
		v.Volume.CreatedAt = cmp.Or(v.GetVolume().GetCreatedAt(), last.GetCreatedAt())
		if len(v.GetVolume().GetSpec().GetOptions()) == 0 {
			v.Volume.Spec.Options = last.GetSpec().GetOptions()
		}
	} else if !ok {
		return nil
	}
	v.Volume.CreatedAt = cmp.Or(v.GetVolume().GetCreatedAt(), recorded.GetUpdatedAt()) // a standalone volume has lost its copy
	slices.SortStableFunc(v.GetHolders(), func(a, b *controlpb.VolumeHolder) int { return lastUse(b).Compare(lastUse(a)) })
	restricted, _ := state.VolumeRestriction(st, name)
	v.RestrictedBy = slices.Clone(restricted.GetWriters())
	v.Standby = standby.View(st, recorded, time.Now())
	if m := recorded.GetMove(); m != nil {
		source, _ := st.Node(m.GetSource())
		target, _ := st.Node(m.GetTarget())
		v.MoveSource, v.MoveTarget, v.Transfer = state.NodeName(st, m.GetSource()), state.NodeName(st, m.GetTarget()), volume.Transfer(recorded, target)
		v.MoveStalled = m.GetPhase() == volume.Switching && (lifecycle.Down(target) || v.GetTransfer().GetErr() != "") ||
			m.GetPhase() == volume.Cleaning && lifecycle.Down(source)
	}
	return v
}

// lastUse returns when a copy was last used. For a copy that has only ever been read, it returns the creation time.
func lastUse(h *controlpb.VolumeHolder) time.Time {
	if volume.Unwritten(h.GetVolume()) {
		return h.GetVolume().GetCreatedAt().AsTime()
	}
	return h.GetVolume().GetUsedAt().AsTime()
}

// find is like view, but for a user-supplied name. It rejects an invalid name even if a node reports a
// volume with that name, because other nodes build file paths from the name.
func find(st *state.State, name string) (*controlpb.VolumeView, error) {
	if v := view(st, name); v != nil && spec.ValidateVolume(&clusterpb.VolumeSpec{Name: name}) == nil {
		return v, nil
	}
	return nil, fmt.Errorf("no volume %s: %w", text.Quote(name), errdefs.ErrNotFound)
}

// Named returns the volume with that name, whether a user or a node created it, or nil.
func Named(st *state.State, name string) *clusterpb.Volume {
	v, _ := find(st, name)
	return v.GetVolume()
}

// Names returns the sorted names of the volumes whose spec matches. It covers volumes in the state
// and volumes on nodes.
func Names(st *state.State, matches func(*clusterpb.VolumeSpec) bool) []string {
	names := make(map[string]bool)
	for v := range st.Volumes() {
		if matches(v.GetSpec()) {
			names[v.GetSpec().GetName()] = true
		}
	}
	for n := range st.Nodes() {
		for _, v := range n.GetVolumes() {
			if v.GetTransfer() == nil && matches(v.GetSpec()) {
				names[v.GetSpec().GetName()] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// findWithUsers is like find, but includes the volume's users.
func findWithUsers(st *state.State, name string) (*controlpb.VolumeView, error) {
	v, err := find(st, name)
	if err != nil {
		return nil, err
	}
	return usersOf(st)(v), nil
}

// usersOf scans all tasks and returns a function that adds a volume's services, tasks and protection to
// its view.
func usersOf(st *state.State) func(*controlpb.VolumeView) *controlpb.VolumeView {
	services, tasks, protections := st.VolumeUsers(), state.VolumeTasks(st), state.VolumeProtections(st)
	return func(v *controlpb.VolumeView) *controlpb.VolumeView {
		v.Services, v.Protection = services[v.GetVolume().GetId()], protections[v.GetVolume().GetId()]
		v.FormerRetentions = protect.RetentionWait(st, v.GetVolume().GetId(), v.GetProtection(), time.Now())
		v.PauseWarning = protect.PauseWarning(st, v.GetVolume().GetId(), v.GetProtection())
		for _, t := range tasks[v.GetVolume().GetId()] {
			if n, _ := st.Node(t.GetNodeId()); !lifecycle.Down(n) {
				v.Tasks++
			}
		}
		return v
	}
}

func holderNames(v *controlpb.VolumeView) string {
	var names []string
	for _, h := range v.GetHolders() {
		names = append(names, h.GetHostname())
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// checkCopyable rejects a volume whose data is external, that is being removed or moved, or that is still a task's own.
func checkCopyable(v *controlpb.VolumeView) error {
	switch s := v.GetVolume().GetSpec(); {
	case v.GetVolume().GetRemoved():
		return errtext.Preconditionf("volume %s is being removed", s.GetName())
	case volume.Transferring(v.GetVolume().GetMove()):
		return errtext.Preconditionf(`volume %s is being moved to node %s: wait, or first run "muster volume move --cancel %[1]s"`,
			s.GetName(), v.GetMoveTarget())
	case anonymous.Of(v) != nil && anonymous.Of(v).GetExpiresAt() == nil:
		return errtext.Preconditionf("volume %s is the anonymous volume of a task: mount it by name first", s.GetName())
	case volume.IsExternal(s):
		return errtext.Preconditionf("volume %s only mounts %s: copy the data there", s.GetName(), s.GetOptions()["device"])
	}
	return nil
}

// checkTopology rejects a node on which no task could use the volume.
func checkTopology(v *clusterpb.Volume, n *clusterpb.Node) error {
	if !volume.Accessible(v, n) {
		return errtext.Preconditionf("node %s is not in the topology that volume %s requires", n.GetDescription().GetHostname(), v.GetId())
	}
	return nil
}
