package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

// The lengths of an anonymous volume's name, and of the prefix that a plan shows.
const (
	anonymousLength = 64
	shortLength     = 12
)

// InUse is the detail of a volume that cannot be compared with muster's.
const InUse = "muster already uses a volume with this name, so it was not compared: if that is the copy, use --skip"

// stopCommand stops all tasks of a service, and keeps their containers and their history. Unlike a drain, it does not
// start a replacement with empty volumes on another node.
const stopCommand = "docker service update --detach --update-order stop-first --update-parallelism 0 --constraint-add node.id==none"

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
		explicit := p.namedVolume(s.Name) || p.namedVolume(v.Name) || p.rename[s.Name] != ""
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
	nodes := p.writingNodes(v.Name)
	if !explicit && slices.ContainsFunc(nodes, func(id string) bool { return id != p.src.Info.Swarm.NodeID }) {
		return p.elsewhere(s, nodes) // this host's copy is left from an earlier task, or is one of several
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
	case obstacle != "" && !exists:
		return s.with(Blocked, "%s", obstacle)
	case writers != "" && isAnonymous(v):
		return s.with(Blocked, `stop %s first, without removing its container`, writers)
	case writers != "":
		return s.with(Blocked, "stop %s first", writers)
	case obstacle != "":
		return p.uncompared(s, s.Target.GetName(), "its directory is not readable")
	case exists:
		return s.with(Compare, "")
	case len(nodes) == 0 && !explicit && p.mayHaveTwin(v):
		return s.with(Blocked, "another node may have newer data under this name: specify volume=%s on the node whose data you want", s.Name)
	}
	return s.with(Copy, "")
}

// mayHaveTwin reports whether a Swarm's tasks may have created a volume of the same name on another node.
func (p planner) mayHaveTwin(v volume.Volume) bool {
	node := p.src.Info.Swarm
	ofService := v.Labels[stack.Label] != "" || p.serviceOf(v.Name) != ""
	if node.LocalNodeState != swarm.LocalNodeStateActive || node.ControlAvailable {
		return ofService && len(p.src.Nodes) > 1
	}
	// A worker cannot list the services, so any volume without another user may belong to one.
	return ofService || v.Labels[projectLabel] == "" && len(p.users[Object{Volume, v.Name}]) == 0
}

// serviceOf returns the name of a selected service that uses a volume, or "".
func (p planner) serviceOf(name string) string {
	for _, user := range p.users[Object{Volume, name}] {
		if service, ok := strings.CutPrefix(user, "service "); ok {
			return service
		}
	}
	return ""
}

func (p planner) anonymousAdvice(short, name string) string {
	users := p.usersOf(Object{Volume, name})
	advice := fmt.Sprintf("anonymous, used by %s: to keep it, add --rename-volume %s=NAME", cmp.Or(users, "no container"), short)
	if service := p.serviceOf(name); service != "" {
		advice += fmt.Sprintf(`; scaling down deletes it, so keep Swarm's task history limit above 1, and stop the service with "%s %s"`, stopCommand, service)
	}
	return advice
}

// uncompared plans a volume that muster has under the name target, and whose source the client cannot read.
func (p planner) uncompared(s Step, target, reason string) Step {
	if p.dst.Mounted[target] {
		return s.with(Blocked, "%s", InUse)
	}
	return s.with(Present, "not compared, because %s", reason)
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
	switch writers := activeServices(p.src, func(t swarm.Task) bool { return writesTo(t, s.Name) }); {
	case len(nodeIDs) > 1:
		return s.with(Blocked, "%s each have their own data: copy one with volume=%s and any other with --rename-volume, and then use --skip", p.hostnames(nodeIDs), s.Name)
	case !p.dst.Volumes[s.Name]:
		return s.with(Blocked, "its data is not on this host: run the command on %s", cmp.Or(p.hostnames(nodeIDs), "the node that has it"))
	case len(writers) > 0:
		return s.with(Blocked, "%s still writes to it on %s, so muster's volume is outdated", list(writers), p.hostnames(nodeIDs))
	}
	return p.uncompared(s, s.Name, "its data is on "+cmp.Or(p.hostnames(nodeIDs), "another host"))
}

func (p planner) hostnames(nodeIDs []string) string {
	var names []string
	for _, n := range p.src.Nodes {
		if slices.Contains(nodeIDs, n.ID) {
			names = append(names, n.Description.Hostname)
		}
	}
	return list(names)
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
