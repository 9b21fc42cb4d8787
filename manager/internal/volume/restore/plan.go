package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// reportDelay is how long the nodes have to report their volumes after a recovery.
const reportDelay = 10 * time.Second

// maxNamedCopies limits how many nodes with another copy an error names.
const maxNamedCopies = 3

// operation is a restore: the volumes with one restore ID, ordered by name. It is never empty.
type operation []*clusterpb.Volume

// activeOperations returns the restores in progress, by ID.
func activeOperations(st *state.State) map[string]operation {
	operations := make(map[string]operation)
	for v := range st.Volumes() {
		if restoreID := v.GetRestore().GetId(); volume.Restoring(v) {
			operations[restoreID] = append(operations[restoreID], v)
		}
	}
	return operations
}

// record returns the first volume's restore, for the fields that all volumes share.
func (op operation) record() *clusterpb.VolumeRestore { return op[0].GetRestore() }

func (op operation) names() (names []string) {
	for _, v := range op {
		names = append(names, v.GetId())
	}
	return names
}

// checkCurrent returns an error if a state has other records.
func (op operation) checkCurrent(st *state.State) error {
	for _, v := range op {
		if current, _ := st.Volume(v.GetId()); !proto.Equal(current.GetRestore(), v.GetRestore()) {
			return errors.New("the restore has changed")
		}
	}
	return nil
}

// isPending reports whether the restore waits for a node in a state, which may be newer than the restore.
func (op operation) isPending(st *state.State) bool {
	v, _ := st.Volume(op[0].GetId())
	return v.GetRestore().GetPhase() == volume.RestorePending
}

// update returns the change that edits each volume's restore and clears its obstacle, or nil if nothing changes.
func (op operation) update(edit func(name string, r *clusterpb.VolumeRestore)) *raftpb.Change {
	var items []*raftpb.PutVolumeRestores_Item
	changed := false
	for _, v := range op {
		to := proto.CloneOf(v.GetRestore())
		to.Obstacle = ""
		edit(v.GetId(), to)
		changed = changed || !proto.Equal(to, v.GetRestore())
		items = append(items, &raftpb.PutVolumeRestores_Item{Spec: &clusterpb.VolumeSpec{Name: v.GetId()}, From: v.GetRestore(), To: to})
	}
	if !changed {
		return nil
	}
	return state.PutVolumeRestores(items...)
}

func (op operation) enter(phase clusterpb.VolumeRestore_Phase, reason string) *raftpb.Change {
	return op.update(func(_ string, r *clusterpb.VolumeRestore) { r.Phase, r.Err = phase, reason })
}

func (op operation) setObstacle(obstacle string) *raftpb.Change {
	return op.update(func(_ string, r *clusterpb.VolumeRestore) { r.Obstacle = obstacle })
}

// fail ends an attempt that has installed nothing.
func (op operation) fail(reason string) *raftpb.Change {
	if op.record().GetAutomatic() {
		return op.enter(volume.RestorePending, reason)
	}
	return op.enter(volume.RestoreFailed, reason)
}

// reachable reports whether a node is connected. A restored state shows lost nodes as connected for a few seconds.
func reachable(st *state.State, n *clusterpb.Node) bool {
	return lifecycle.Connected(n) && !recovery.Untold(st, n.GetId())
}

// holders returns the nodes of the cluster that may have the current data of the volumes.
func holders(st *state.State, names ...string) (up, down []*clusterpb.Node) {
	for _, name := range names {
		for _, c := range state.VolumeCopies(st, name) {
			switch n, _ := st.Node(c.GetNodeId()); {
			case c.GetMissing() || slices.Contains(up, n) || slices.Contains(down, n):
			case reachable(st, n):
				up = append(up, n)
			default:
				down = append(down, n)
			}
		}
	}
	return up, down
}

// next returns the change that follows from the state alone, or nil.
func (op operation) next(st *state.State) *raftpb.Change {
	r := op.record()
	if yields := r.GetAutomatic() || r.GetIfLost(); yields && r.GetPhase() < volume.RestoreInstalling {
		if up, _ := holders(st, op.names()...); len(up) > 0 {
			return op.enter(volume.RestoreCanceled, fmt.Sprintf("node %s has the data", lifecycle.NodeName(up[0])))
		}
	}
	switch n, member := st.Node(r.GetNodeId()); {
	case r.GetPhase() == volume.RestorePending:
		return nil
	case !member:
		return op.fail("its node was removed")
	case lifecycle.Down(n) && r.GetPhase() == volume.RestoreInstalling:
		return op.setObstacle(fmt.Sprintf(`node %s went down during the installation: start it, or run "muster node rm --force %s"`, lifecycle.NodeName(n), n.GetId()))
	case lifecycle.Down(n):
		return op.fail(fmt.Sprintf("node %s is down", lifecycle.NodeName(n)))
	case r.GetPhase() == volume.RestoreStopping && !op.inUse(st) && len(op.stranded(st)) == 0:
		return op.enter(volume.RestoreInstalling, "")
	}
	return op.setObstacle("")
}

// inUse reports whether a task may be using one of the volumes on a node that is not down.
func (op operation) inUse(st *state.State) bool {
	tasks := state.VolumeTasks(st)
	for _, v := range op {
		for _, t := range tasks[v.GetId()] {
			if n, _ := st.Node(t.GetNodeId()); !lifecycle.Down(n) {
				return true
			}
		}
	}
	return false
}

// start returns the change that gives a pending restore a node, or records why it waits.
func (op operation) start(st *state.State, now time.Time) *raftpb.Change {
	if obstacle := op.newerData(st); obstacle != "" {
		return op.setObstacle(obstacle)
	}
	if op.awaitsChoice() || awaitsReports(st, now) {
		return op.setObstacle("")
	}
	able, err := place(st, op.names(), now)
	if err != nil {
		return op.setObstacle(errtext.Brief(err))
	}
	// Try the nodes in turn, because the last attempt may have failed for lack of space.
	last := slices.IndexFunc(able, func(n *clusterpb.Node) bool { return n.GetId() == op.record().GetNodeId() })
	target := able[(last+1)%len(able)]
	hasEmptyCopy := slices.ContainsFunc(op.names(), func(name string) bool { return volume.On(target, name) != nil })
	return op.update(func(_ string, r *clusterpb.VolumeRestore) {
		r.Phase, r.NodeId, r.Replace = volume.RestoreDownloading, target.GetId(), hasEmptyCopy
		r.BackupId, r.CapturedAt = "", nil
	})
}

// newerData describes a node that may have newer data than the backups, or returns "". A standby counts, because its
// next round would overwrite it with the restored data.
func (op operation) newerData(st *state.State) string {
	_, down := holders(st, op.names()...)
	for _, name := range op.names() {
		v, _ := st.Volume(name)
		for _, c := range volume.Missing(v) { // its node may have yet to report the copy of a recovered choice
			if n, member := st.Node(c.GetNodeId()); member && recovery.Untold(st, n.GetId()) {
				down = append(down, n)
			}
		}
		switch n, round := state.Standby(st, name); {
		case n != nil && !reachable(st, n):
			down = append(down, n)
		case round != nil:
			return fmt.Sprintf(`node %s has a standby from %s: to use it, run "muster backup restore --cancel %s" and "muster volume failover %[3]s"; `+
				`to use the backup, run "muster backup restore %[3]s BACKUP"`, lifecycle.NodeName(n), round.GetCapturedAt().AsTime().Format(time.RFC3339), name)
		}
	}
	if len(down) == 0 {
		return ""
	}
	return fmt.Sprintf(`waiting for node %s, which may have newer data: if it is permanently lost, run "muster node rm --force %s"`,
		lifecycle.NodeName(down[0]), down[0].GetId())
}

// awaitsReports reports whether a node may be about to report a volume that the recovered state does not show there.
func awaitsReports(st *state.State, now time.Time) bool {
	at := st.Cluster().GetRecovery().GetAt().AsTime()
	return now.Sub(at).Abs() < reportDelay && slices.ContainsFunc(slices.Collect(st.Nodes()), func(n *clusterpb.Node) bool {
		return n.GetCreatedAt().AsTime().Before(at) || !reachable(st, n)
	})
}

// place returns the nodes that the volumes can be restored to without deleting data, best node first.
func place(st *state.State, names []string, now time.Time) ([]*clusterpb.Node, error) {
	var (
		candidates []*clusterpb.Node
		occupied   []string
	)
	for n := range st.Nodes() {
		switch {
		case !reachable(st, n):
		case slices.ContainsFunc(names, func(name string) bool { return volume.HasData(volume.On(n, name)) }):
			occupied = append(occupied, fmt.Sprintf("%s (it has another copy, which --node %[1]s replaces)", lifecycle.NodeName(n)))
		default:
			candidates = append(candidates, n)
		}
	}
	able, objections := scheduler.PlaceVolumes(st, names, candidates, now)
	if len(able) == 0 {
		slices.Sort(occupied)
		reasons := strings.Trim(text.List(occupied, maxNamedCopies)+", "+objections, ", ")
		return nil, errtext.Preconditionf("no node can take volume %s: %s: join or update a node", strings.Join(names, ", "), cmp.Or(reasons, "all are down"))
	}
	return able, nil
}
