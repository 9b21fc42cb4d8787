package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The lengths of an anonymous volume's name, and of the prefix that a plan shows.
const (
	anonymousLength = 64
	shortLength     = 12
)

func isAnonymous(v volume.Volume) bool {
	_, labeled := v.Labels[anonymousLabel] // since Docker 23
	return labeled || len(v.Name) == anonymousLength && strings.Trim(v.Name, "0123456789abcdef") == ""
}

// withShortNames replaces the full names of anonymous volumes, which "docker volume ls" prints, with those of the plan.
func (r Request) withShortNames(volumes []volume.Volume) Request {
	r.Skip, r.Rename = slices.Clone(r.Skip), maps.Clone(r.Rename)
	for _, v := range volumes {
		if target, renamed := r.Rename[v.Name]; renamed {
			delete(r.Rename, v.Name)
			r.Rename[shortName(v)] = target
		}
		for i, o := range r.Skip {
			if o == (Object{Volume, v.Name}) {
				r.Skip[i].Name = shortName(v)
			}
		}
	}
	return r
}

// shortName returns the name that a plan shows.
func shortName(v volume.Volume) string {
	if isAnonymous(v) {
		return fmt.Sprintf("%.*s", shortLength, v.Name)
	}
	return v.Name
}

func (p planner) volumes() (steps []Step) {
	onHost := make(map[string]bool)
	for _, v := range p.src.Volumes {
		onHost[v.Name] = true
		s, used := Step{Object: Object{Volume, shortName(v)}}, len(p.users[Object{Volume, v.Name}]) > 0
		explicit := p.named(s.Name) || p.named(v.Name) || p.rename[s.Name] != ""
		if wanted := p.wants("", v.Labels); explicit || used || wanted && !isAnonymous(v) {
			steps = append(steps, p.volume(s, v, explicit))
		}
	}
	for _, name := range p.used(Volume) {
		switch s := (Step{Object: Object{Volume, name}}); {
		case onHost[name]:
		case strings.Contains(name, "{{"):
			steps = append(steps, s.with(Manual, "each task has its own volume: run the command on every node that has one"))
		case p.isExternal(name):
			steps = append(steps, s.with(Manual, "its data is not in Docker's directory: mount the same storage in muster"))
		default:
			steps = append(steps, p.elsewhere(s, p.writingNodes(name)))
		}
	}
	return steps
}

// volume plans a volume of this host. explicit is true if the user has specified its name.
func (p planner) volume(s Step, v volume.Volume, explicit bool) Step {
	switch {
	case v.Driver != "local":
		return s.with(Manual, `plugin %s stores it: archive it in a container, and use "muster volume restore"`, v.Driver)
	case v.Options["type"] != "" || v.Options["device"] != "":
		return s.with(Manual, "its data is on %s: mount the same storage in muster", v.Options["device"])
	}
	if nodes := p.writingNodes(v.Name); !explicit && len(nodes) > 0 && !slices.Contains(nodes, p.src.Info.Swarm.NodeID) {
		return p.elsewhere(s, nodes) // this host's copy is left from an earlier task
	}
	obstacle := p.unreadable()
	if obstacle == "" {
		s.Volume = &v
	}
	if isAnonymous(v) && p.rename[s.Name] == "" {
		return s.with(Manual, "%s", p.anonymousAdvice(s.Name, v.Name))
	}
	s.Target = &clusterpb.VolumeSpec{Name: v.Name, Labels: v.Labels, Options: v.Options}
	if name := p.rename[s.Name]; name != "" {
		s.Target.Name, s.Target.Labels = name, nil // the labels tie the old name to its stack or project
	}
	switch exists, writers := p.dst.Volumes[s.Target.GetName()], Writers(p.src, v); {
	case exists && obstacle != "":
		return s.with(Present, "not compared, because its directory is not readable")
	case obstacle != "":
		return s.with(Blocked, "%s", obstacle)
	case writers != "" && isAnonymous(v):
		return s.with(Blocked, `stop %s first, without removing its container`, writers)
	case writers != "":
		return s.with(Blocked, "stop %s first", writers)
	case exists:
		return s.with(Compare, "")
	}
	return s.with(Copy, "")
}

func (p planner) anonymousAdvice(short, name string) string {
	users := p.usersOf(Object{Volume, name})
	advice := fmt.Sprintf("anonymous, used by %s: to keep it, add --rename-volume %s=NAME", cmp.Or(users, "no container"), short)
	if strings.HasPrefix(users, "service ") {
		advice += "; stop its task by draining the node, because scaling down deletes the volume"
	}
	return advice
}

// unreadable returns the reason why the volumes' directories cannot be copied, or "".
func (p planner) unreadable() string {
	for _, option := range p.src.Info.SecurityOptions {
		if option == "name=rootless" || option == "name=userns" {
			return `Docker remaps its owners: archive it with tar in a container, and use "muster volume restore"`
		}
	}
	return p.src.Remote
}

// elsewhere plans a volume whose data is on other nodes, if there is any.
func (p planner) elsewhere(s Step, nodeIDs []string) Step {
	if p.dst.Volumes[s.Name] {
		return s.with(Present, "not compared, because its data is on another host")
	}
	var hostnames []string
	for _, n := range p.src.Nodes {
		if slices.Contains(nodeIDs, n.ID) {
			hostnames = append(hostnames, n.Description.Hostname)
		}
	}
	slices.Sort(hostnames)
	return s.with(Blocked, "its data is not on this host: run the command on %s", cmp.Or(text.List(hostnames, 3), "the node that has it"))
}

// isExternal reports whether a service defines a volume with a plugin or a device.
func (p planner) isExternal(name string) bool {
	return slices.ContainsFunc(p.src.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(mountsIn(s.Spec.TaskTemplate), func(m mount.Mount) bool {
			var driver mount.Driver
			if m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil {
				driver = *m.VolumeOptions.DriverConfig
			}
			return m.Source == name && (m.Type == mount.TypeCluster || cmp.Or(driver.Name, "local") != "local" || driver.Options["device"] != "")
		})
	})
}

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
	type replica struct {
		service, node string
		slot          int
	}
	latest := make(map[replica]swarm.Task)
	for _, t := range p.src.Tasks {
		r := replica{service: t.ServiceID, slot: t.Slot}
		if t.Slot == 0 { // a global service
			r.node = t.NodeID
		}
		started := t.Status.ContainerStatus != nil && t.Status.ContainerStatus.ContainerID != ""
		if started && writesTo(t, name) && !t.CreatedAt.Before(latest[r].CreatedAt) {
			latest[r] = t
		}
	}
	for _, t := range latest {
		ids = append(ids, t.NodeID)
	}
	return ids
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
	for _, t := range src.Tasks {
		wanted := t.DesiredState == swarm.TaskStateReady || t.DesiredState == swarm.TaskStateRunning
		if !wanted || t.NodeID != src.Info.Swarm.NodeID || !writesTo(t, v.Name) {
			continue
		}
		if i := slices.IndexFunc(src.Services, func(s swarm.Service) bool { return s.ID == t.ServiceID }); i >= 0 {
			writers = append(writers, "service "+src.Services[i].Spec.Name)
		}
	}
	slices.Sort(writers)
	return text.List(slices.Compact(writers), 3)
}
