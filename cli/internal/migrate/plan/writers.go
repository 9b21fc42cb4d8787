package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"github.com/muster/muster/internal/text"
)

func mountsIn(t swarm.TaskSpec) []mount.Mount {
	if t.ContainerSpec == nil {
		return nil
	}
	return t.ContainerSpec.Mounts
}

func writesTo(t swarm.Task, name string) bool {
	return slices.ContainsFunc(mountsIn(t.Spec), func(m mount.Mount) bool { return m.Type == mount.TypeVolume && m.Source == name && !m.ReadOnly })
}

// writingNodes returns the IDs of the nodes on which each replica last wrote to a volume, according to the task history.
func (p planner) writingNodes(name string) (ids []string) {
	for _, t := range lastRuns(p.src.Tasks, func(t swarm.Task) bool { return writesTo(t, name) }) {
		ids = append(ids, t.NodeID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// lastRuns returns the latest matching task of each replica that has had a container.
func lastRuns(tasks []swarm.Task, matches func(swarm.Task) bool) []swarm.Task {
	type replica struct {
		service, node string
		slot          int
	}
	latest := make(map[replica]swarm.Task)
	for _, t := range tasks {
		r := replica{service: t.ServiceID, slot: t.Slot}
		if t.Slot == 0 { // a global service
			r.node = t.NodeID
		}
		started := t.Status.ContainerStatus != nil && t.Status.ContainerStatus.ContainerID != ""
		if started && matches(t) && !t.CreatedAt.Before(latest[r].CreatedAt) {
			latest[r] = t
		}
	}
	return slices.Collect(maps.Values(latest))
}

// Writers lists the containers and services that can write to a volume now, or returns "". It includes a task that
// waits for its restart, and a container that bind-mounts the volume's directory.
func Writers(src Source, v volume.Volume) string {
	var writers []string
	for _, c := range src.Containers {
		active := slices.Contains([]container.ContainerState{container.StateRunning, container.StatePaused, container.StateRestarting}, c.State)
		if active && slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool {
			return m.RW && (m.Name == v.Name || strings.HasPrefix(m.Source+"/", v.Mountpoint+"/"))
		}) {
			writers = append(writers, workloadOf(c))
		}
	}
	writers = append(writers, activeServices(src, func(t swarm.Task) bool { return t.NodeID == src.Info.Swarm.NodeID && writesTo(t, v.Name) })...)
	return list(writers)
}

// activeServices lists the services with a matching task that runs on a node, or waits there for its restart.
func activeServices(src Source, matches func(swarm.Task) bool) (names []string) {
	for _, t := range src.Tasks {
		wanted := t.DesiredState == swarm.TaskStateReady || t.DesiredState == swarm.TaskStateRunning
		if !wanted || t.NodeID == "" || !matches(t) {
			continue
		}
		if i := slices.IndexFunc(src.Services, func(s swarm.Service) bool { return s.ID == t.ServiceID }); i >= 0 {
			names = append(names, "service "+src.Services[i].Spec.Name)
		}
	}
	return names
}

// list returns the first few distinct names in order, or "".
func list(names []string) string {
	return text.List(slices.Compact(slices.Sorted(slices.Values(names))), 3)
}
