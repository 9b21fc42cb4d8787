package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/recovery"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const (
	// reportDelay is how long the nodes have to report their volumes after a recovery.
	reportDelay = 10 * time.Second
	// maxErr is the maximum length of an error message in the state, in bytes.
	maxErr = 1 << 10
)

// job is a restore: the volumes with one restore ID, ordered by name. It is never empty.
type job []*clusterpb.Volume

// activeJobs returns the restores in progress, by ID.
func activeJobs(st *state.State) map[string]job {
	jobs := make(map[string]job)
	for v := range st.Volumes() {
		if restoreID := v.GetRestore().GetId(); volume.Restoring(v) {
			jobs[restoreID] = append(jobs[restoreID], v)
		}
	}
	return jobs
}

// record returns the first volume's restore, for the fields that all volumes share.
func (j job) record() *clusterpb.VolumeRestore { return j[0].GetRestore() }

func (j job) names() (names []string) {
	for _, v := range j {
		names = append(names, v.GetId())
	}
	return names
}

func (j job) equal(other job) bool {
	return slices.EqualFunc(j, other, func(a, b *clusterpb.Volume) bool { return proto.Equal(a.GetRestore(), b.GetRestore()) })
}

// update returns the change that edits each volume's restore and clears its obstacle, or nil if nothing changes.
func (j job) update(edit func(name string, r *clusterpb.VolumeRestore)) *raftpb.Change {
	var items []*raftpb.PutVolumeRestores_Item
	changed := false
	for _, v := range j {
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

func (j job) enter(phase clusterpb.VolumeRestore_Phase, reason string) *raftpb.Change {
	return j.update(func(_ string, r *clusterpb.VolumeRestore) { r.Phase, r.Err = phase, oneLine(reason) })
}

func (j job) setObstacle(obstacle string) *raftpb.Change {
	return j.update(func(_ string, r *clusterpb.VolumeRestore) { r.Obstacle = obstacle })
}

// fail ends an attempt that has installed nothing.
func (j job) fail(reason string) *raftpb.Change {
	if j.record().GetAutomatic() {
		return j.enter(volume.RestorePending, reason)
	}
	return j.enter(volume.RestoreFailed, reason)
}

func oneLine(s string) string { return strings.ReplaceAll(text.Clean(s, maxErr), "\n", " ") }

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
func (j job) next(st *state.State) *raftpb.Change {
	r := j.record()
	if r.GetAutomatic() && r.GetPhase() < volume.RestoreInstalling {
		if up, _ := holders(st, j.names()...); len(up) > 0 {
			return j.enter(volume.RestoreCanceled, fmt.Sprintf("node %s has the data", lifecycle.NodeName(up[0])))
		}
	}
	switch n, member := st.Node(r.GetNodeId()); {
	case r.GetPhase() == volume.RestorePending:
		return nil
	case !member:
		return j.fail("its node was removed")
	case lifecycle.Down(n) && r.GetPhase() == volume.RestoreInstalling:
		return j.setObstacle(fmt.Sprintf(`node %s went down during the installation: start it, or run "muster node rm --force %s"`, lifecycle.NodeName(n), n.GetId()))
	case lifecycle.Down(n):
		return j.fail(fmt.Sprintf("node %s is down", lifecycle.NodeName(n)))
	case r.GetPhase() == volume.RestoreStopping && !j.inUse(st):
		return j.enter(volume.RestoreInstalling, "")
	}
	return j.setObstacle("")
}

// inUse reports whether a task may be using one of the volumes on a node that is not down.
func (j job) inUse(st *state.State) bool {
	tasks := state.VolumeTasks(st)
	for _, v := range j {
		for _, t := range tasks[v.GetId()] {
			if n, _ := st.Node(t.GetNodeId()); !lifecycle.Down(n) {
				return true
			}
		}
	}
	return false
}

// start returns the change that gives a pending restore a node, or records why it waits.
func (j job) start(st *state.State, now time.Time) *raftpb.Change {
	if obstacle := j.newerData(st); obstacle != "" {
		return j.setObstacle(obstacle)
	}
	if awaitsReports(st, now) {
		return j.setObstacle("")
	}
	able, err := place(st, j.names(), now)
	if err != nil {
		return j.setObstacle(oneLine(err.Error()))
	}
	// Try the nodes in turn, because the last attempt may have failed for lack of space.
	last := slices.IndexFunc(able, func(n *clusterpb.Node) bool { return n.GetId() == j.record().GetNodeId() })
	target := able[(last+1)%len(able)]
	hasEmptyCopy := slices.ContainsFunc(j.names(), func(name string) bool { return volume.On(target, name) != nil })
	return j.update(func(_ string, r *clusterpb.VolumeRestore) {
		r.Phase, r.NodeId, r.Replace, r.BackupId = volume.RestoreDownloading, target.GetId(), hasEmptyCopy, ""
	})
}

// newerData describes a node that may have newer data than the backups, or returns "". A standby counts, because its
// next round would overwrite it with the restored data.
func (j job) newerData(st *state.State) string {
	_, down := holders(st, j.names()...)
	for _, name := range j.names() {
		switch n, round := state.Standby(st, name); {
		case n != nil && !reachable(st, n):
			down = append(down, n)
		case round != nil:
			return fmt.Sprintf(`node %s has a standby: to use it, run "muster volume backups restore --cancel %s" and "muster volume failover %[2]s"; `+
				`to use the backup, run "muster volume backups restore %[2]s"`, lifecycle.NodeName(n), name)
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
	candidates := slices.DeleteFunc(slices.Collect(st.Nodes()), func(n *clusterpb.Node) bool {
		return !reachable(st, n) || slices.ContainsFunc(names, func(name string) bool { return volume.HasData(volume.On(n, name)) })
	})
	able, objections := scheduler.PlaceVolumes(st, names, candidates, now)
	if len(able) == 0 {
		return nil, precondition("no node can take volume %s: %s: join or update a node", strings.Join(names, ", "),
			cmp.Or(objections, "all are down, or have a copy that only --node replaces"))
	}
	return able, nil
}

func precondition(message string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(message, args...))
}
