package volumes

import (
	"fmt"
	"maps"
	"slices"

	"github.com/muster/muster/internal/volume/lease"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/internal/writable"
)

// Labels of standalone containers.
const (
	// sharedLabel with the value "true" exempts a container from the one-writer rule, but not from volume policies.
	sharedLabel = "muster.shared-storage"

	composeProject = "com.docker.compose.project"
	composeService = "com.docker.compose.service"
	composeOneOff  = "com.docker.compose.oneoff"
)

// user is a task that has started, or a standalone container that has run. Its exported fields are stored.
type user struct {
	Name string `json:"name"`
	// Service is a task's service. For a container of Compose, it is the name that its service would have in a stack.
	Service string `json:"service,omitempty"`
	// Volumes maps the names of the mounted volumes to whether the user can write to them.
	Volumes map[string]bool  `json:"volumes,omitempty"`
	Writes  []writable.Mount `json:"writes,omitempty"`
	// Shared is true if the container has sharedLabel.
	Shared bool `json:"shared,omitempty"`
	// Joined are the volumes that a task was writing to when the container first started.
	Joined []string `json:"joined,omitempty"`
	// Displaced describes how a task has taken over the container's storage since the container last ran.
	Displaced string `json:"displaced,omitempty"`

	id      string
	running bool
	// hasRun is true if the container was started before.
	hasRun bool
	// sharesStorage and global are as in writer.Start.
	sharesStorage, global bool
	// evicted is true once a failover has requested the container's stop.
	evicted bool
}

func (u *user) isContainer() bool { return id.IsStandalone(u.id) }

func (u *user) hasStorage() bool { return len(u.Volumes)+len(u.Writes) > 0 }

// written returns the sorted names of the volumes that the user can write to.
func (u *user) written() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(u.Volumes)), func(name string) bool { return !u.Volumes[name] })
}

func (u *user) String() string {
	if u.isContainer() {
		return "container " + u.Name
	}
	return "task " + u.Name
}

func newUser(s *Store, userID, name string, containers []*clusterpb.ContainerSpec) *user {
	u := &user{id: userID, Name: name, Volumes: make(map[string]bool), running: true}
	u.Writes = writable.Of(containers, func(v *clusterpb.VolumeSpec) (string, *clusterpb.VolumeSpec) { return Locate(s, v) })
	for _, c := range containers {
		for _, m := range c.GetMounts() {
			if mounted := m.GetVolume().GetVolume().GetName(); mounted != "" {
				u.Volumes[mounted] = u.Volumes[mounted] || !m.GetReadOnly()
			}
		}
	}
	return u
}

func (s *Store) taskUser(t *clusterpb.Task, node template.Node) *user {
	u := newUser(s, t.GetId(), pod.ShortName(t), writable.Containers(t, node))
	u.Service, u.sharesStorage = t.GetServiceName(), writable.IsSharedWithReplacement(t, u.Writes)
	u.global = t.GetSlotNodeId() != ""
	return u
}

func (s *Store) containerUser(c *clusterpb.Task) *user {
	u := newUser(s, c.GetId(), c.GetServiceName(), c.GetSpec().GetContainers())
	u.hasRun = slices.ContainsFunc(c.GetStatus().GetContainers(), func(s *clusterpb.ContainerStatus) bool { return s.GetStartedAt() != nil })
	labels := pod.Main(c.GetSpec()).GetLabels()
	u.Shared = labels[sharedLabel] == "true"
	if labels[composeOneOff] == "False" {
		u.Service = labels[composeProject] + "_" + labels[composeService]
	}
	return u
}

// contested returns the name of the storage that a container and a task must not write to at the same time, or "". See
// "Tasks and containers on one volume" in manager/volumes/DESIGN.md.
func contested(container, task *user, orders map[string]*clusterpb.Volume) string {
	for _, c := range container.Writes {
		if container.Shared || allowsWriters(orders[c.Volume]) {
			continue
		}
		for _, t := range task.Writes {
			duplicate := c.Program == t.Program || container.Service != "" && container.Service == task.Service
			owned := c.Volume != "" && t.Volume != "" && !slices.Contains(container.Joined, c.Volume)
			if (duplicate || owned) && c.Overlaps(t) {
				return t.Name
			}
		}
	}
	return ""
}

// allowsWriters reports whether a user has explicitly allowed several writers on a volume.
func allowsWriters(v *clusterpb.Volume) bool {
	return v.GetPolicy().GetSharing() == clusterpb.VolumePolicy_SHARING_ALL
}

// excluded describes a volume whose sharing mode forbids two users to run at the same time, or returns "".
func excluded(a, b *user, orders map[string]*clusterpb.Volume) string {
	for _, name := range slices.Sorted(maps.Keys(a.Volumes)) {
		if writes, uses := b.Volumes[name]; uses && volume.Excludes(orders[name], a.Volumes[name], writes) {
			return fmt.Sprintf("volume %s, which has sharing %s", name, volume.Word(orders[name].GetPolicy().GetSharing()))
		}
	}
	return ""
}

// forbidden returns the reason why a volume's policy rejects a container regardless of other users, or "".
func forbidden(container *user, orders map[string]*clusterpb.Volume) string {
	for _, name := range slices.Sorted(maps.Keys(container.Volumes)) {
		switch v := orders[name]; {
		case v.GetRemoved(): // the node keeps the volume for as long as the container exists
		case volume.AwaitsRestore(v) != "":
			return fmt.Sprintf("volume %s %s", name, volume.AwaitsRestore(v))
		case volume.Availability(v) != volume.Active:
			return fmt.Sprintf(`volume %s %s: "muster volume update --availability active %[1]s" releases it`, name, volume.Unavailable(v))
		case container.Volumes[name] && v.GetPolicy().GetSharing() == clusterpb.VolumePolicy_SHARING_READONLY:
			return fmt.Sprintf("volume %s has sharing readonly: mount it read-only", name)
		case container.Volumes[name] && lease.Of(v) > 0:
			return fmt.Sprintf("volume %s fails over automatically, but a standalone container cannot be fenced: mount it read-only, or use a service", name)
		}
	}
	return ""
}
