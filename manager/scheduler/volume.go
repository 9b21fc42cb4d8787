package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// preferenceWeight is the weight of each rank in a volume's preferred topologies. It exceeds any affinity weight,
// because a volume stays where it is first created.
const preferenceWeight = 1_000_000

// withTopology returns the task's volumes that have a required or preferred topology. It also returns a key that
// consists of the volumes' names. Only tasks with the same key can be grouped.
func withTopology(s *state.State, t *clusterpb.Task) (list []*clusterpb.Volume, key string) {
	var names []string
	for _, name := range spec.VolumesOf(t, nil) {
		if v, _ := s.Volume(name); len(v.GetPolicy().GetRequired())+len(v.GetPolicy().GetPreferred())+len(v.GetPolicy().GetNodeSelectors()) > 0 {
			list, names = append(list, v), append(names, name)
		}
	}
	return list, strings.Join(names, " ")
}

// topology checks that the task's volumes are accessible from the node.
func topology(g *group, h *host) reason {
	for _, v := range g.volumes {
		if !volume.Accessible(v, h.node) {
			return badTopology
		}
	}
	return ""
}

// volumeUse records that a task mounts a volume on a node.
type volumeUse struct {
	task *clusterpb.Task
	host *host
}

// volumeUses indexes tasks by volume, including those placed in this pass. The index is built on
// first use, because most passes never need it.
type volumeUses struct {
	state  *state.State
	hosts  map[string]*host
	byName map[string][]volumeUse
	last   map[string]map[string]*clusterpb.Task // by service and volume
}

func (u *volumeUses) of(name string) []volumeUse {
	if u.byName == nil {
		u.byName = make(map[string][]volumeUse)
		for name, tasks := range state.VolumeTasks(u.state) {
			for _, t := range tasks {
				u.byName[name] = append(u.byName[name], volumeUse{t, u.hosts[t.GetNodeId()]})
			}
		}
	}
	return u.byName[name]
}

func (u *volumeUses) add(t *clusterpb.Task, h *host) {
	for _, name := range spec.VolumesOf(t, h.node) {
		before := u.of(name)
		u.byName[name] = append(before, volumeUse{t, h})
	}
}

// lastBy returns a service's newest placed task that has a writable mount of a volume, or nil. Tasks of slots that
// are being removed do not count.
func (u *volumeUses) lastBy(serviceID, name string) *clusterpb.Task {
	if last, ok := u.last[serviceID]; ok {
		return last[name]
	}
	last := make(map[string]*clusterpb.Task)
	for _, t := range slices.SortedFunc(u.state.TasksOf(serviceID), lifecycle.NewestFirst) {
		if t.GetNodeId() == "" || t.GetDesired() >= lifecycle.Remove {
			continue
		}
		for _, mounted := range spec.WritableVolumes(t, nil) {
			last[mounted] = cmp.Or(last[mounted], t)
		}
	}
	u.last[serviceID] = last
	return last[name]
}

// handsOver reports whether the new task, "next", inherits a node-local volume from the old task, u.task. Both tasks
// are then on one node, where the new task does not start until the old task has exited. A volume on a file server is
// never handed over; the old task must release it first. Otherwise the new task could start on another node while the
// old task keeps running, partitioned from the managers.
func (u volumeUse) handsOver(name string, next *clusterpb.Task) bool {
	nodeVolume := volume.On(u.host.node, name)
	return next.GetHold() && next.GetPredecessor() == u.task.GetId() && nodeVolume != nil && !volume.IsExternal(nodeVolume.GetSpec())
}

// volumeBlocked returns the reason why a task currently cannot use a volume on any node, or "". The "on" argument is
// the node of a global task, or nil.
func (c *cluster) volumeBlocked(t *clusterpb.Task, on *clusterpb.Node, v *clusterpb.Volume) string {
	name, sharing := v.GetId(), v.GetPolicy().GetSharing()
	if v.GetRemoved() {
		return fmt.Sprintf("volume %s is being removed: %s", name, c.holders(name))
	}
	if cause := volume.Unavailable(v); cause != "" {
		switch {
		case volume.Availability(v) != volume.Pause:
		case c.mayBeLost(v):
			cause += ", and no node has its data: if its node was removed, join that machine again before you activate the volume, or it starts empty"
		default:
			cause += `: "muster volume update --availability active" releases it`
		}
		return fmt.Sprintf("its volume %s %s", name, cause)
	}
	writable := writes(t, on, name)
	if writable && sharing == clusterpb.VolumePolicy_SHARING_READONLY {
		return fmt.Sprintf("its volume %s has sharing readonly: add readonly to the mount", name)
	}
	if !volume.Excludes(v, writable, true) {
		return ""
	}
	for _, u := range c.uses.of(name) {
		if !u.handsOver(name, t) && volume.Excludes(v, writable, writes(u.task, u.host.node, name)) {
			return fmt.Sprintf("its volume %s has sharing %s, and task %s on node %s is using it", name, volume.Word(sharing), pod.ShortName(u.task), hostname(u.host))
		}
	}
	return ""
}

// mayBeLost reports whether a paused volume may have been lost with a removed node. Older state formats cannot record
// such a loss, so the volume is paused instead. See state.PauseVolumesOn.
func (c *cluster) mayBeLost(v *clusterpb.Volume) bool {
	s := c.uses.state
	return len(s.Cluster().GetRemovedNodes()) > 0 && !volume.IsExternal(v.GetSpec()) && len(state.VolumeCopies(s, v.GetId())) == 0
}

// Objections returns why a node could not take one more task of a service even if the node had the task's volumes.
func Objections(s *state.State, svc *clusterpb.Service, n *clusterpb.Node, now time.Time) []string {
	g := newGroup(slot.Current(svc).Task("", slot.Slot{}, now))
	return g.rejectionReasons(newCluster(s, []*group{g}, now).byID[n.GetId()])
}
