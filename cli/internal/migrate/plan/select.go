package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/stack"
)

// Labels that Docker and Compose set.
const (
	projectLabel   = "com.docker.compose.project"
	serviceLabel   = "com.docker.swarm.service.name"
	anonymousLabel = "com.docker.volume.anonymous"
)

// selection contains the objects that the user named, and those that the named workloads use.
type selection struct {
	names   []string
	matched map[string]bool
	// users lists the selected workloads that use an object, as in "service shop_db". Images are keyed by the
	// reference in the workload.
	users map[Object][]string
	// services maps the IDs of the selected services to their names.
	services map[string]string
	// workloads contains the names of the selected services and containers, and owners those of their stacks and projects.
	workloads, owners map[string]bool
}

func newSelection(src Source, names []string) *selection {
	s := &selection{
		names: names, matched: make(map[string]bool), users: make(map[Object][]string),
		services: make(map[string]string), workloads: make(map[string]bool), owners: make(map[string]bool),
	}
	networks := make(map[string]string)
	for _, n := range src.Networks {
		networks[n.ID] = n.Name
	}
	for _, svc := range src.Services {
		if s.wants(svc.Spec.Name, svc.Spec.Labels) {
			s.services[svc.ID] = svc.Spec.Name
			s.workloads[svc.Spec.Name] = true
			s.owners[ownerOf(svc.Spec.Labels)] = true
			s.addService(svc.Spec, networks)
		}
	}
	for _, c := range src.Containers {
		if name := cmp.Or(c.Labels[serviceLabel], containerName(c)); s.wants(name, c.Labels) {
			s.workloads[name] = true
			s.owners[ownerOf(c.Labels)] = true
			s.addContainer(c, isSuperseded(c, src))
		}
	}
	return s
}

// ownerOf returns the stack or project of an object, or "".
func ownerOf(labels map[string]string) string {
	return cmp.Or(labels[stack.Label], labels[projectLabel])
}

// named reports whether the user specified the name.
func (s *selection) named(name string) bool {
	if name == "" || !slices.Contains(s.names, name) {
		return false
	}
	s.matched[name] = true
	return true
}

// namedVolume reports whether the user specified a volume, and not a workload or stack that has the same name.
func (s *selection) namedVolume(name string) bool {
	return s.named(string(Volume)+"="+name) || !s.workloads[name] && !s.owners[name] && s.named(name)
}

// wants reports whether the user selected an object directly, or through its stack or project.
func (s *selection) wants(name string, labels map[string]string) bool {
	matches := []bool{len(s.names) == 0, s.named(name), s.named(labels[stack.Label]), s.named(labels[projectLabel])}
	return slices.Contains(matches, true)
}

// includes is like wants, but also covers the objects that the selected workloads use.
func (s *selection) includes(o Object, labels map[string]string) bool {
	return s.wants(o.Name, labels) || len(s.users[o]) > 0
}

// used returns the sorted names of the objects of one kind that the selected workloads use.
func (s *selection) used(kind Kind) (names []string) {
	for o := range s.users {
		if o.Kind == kind {
			names = append(names, o.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (s *selection) usersOf(o Object) string { return text.List(s.users[o], 2) }

// checkNames rejects a name that has matched nothing. Call it after all objects have been considered.
func (s *selection) checkNames() error {
	for _, name := range s.names {
		if !s.matched[name] {
			return errtext.Invalidf("Docker has no stack, project, service, container, volume, image, secret or config %s on this host", text.Quote(name))
		}
	}
	return nil
}

func (s *selection) use(user string, kind Kind, name string) {
	if o := (Object{kind, name}); name != "" && !slices.Contains(s.users[o], user) {
		s.users[o] = append(s.users[o], user)
	}
}

func (s *selection) useMount(user string, kind mount.Type, volume, source string) {
	switch kind {
	case mount.TypeVolume, mount.TypeCluster:
		s.use(user, Volume, volume)
	case mount.TypeBind:
		s.use(user, Bind, source)
	default: // no persistent data
	}
}

func (s *selection) addService(spec swarm.ServiceSpec, networks map[string]string) {
	user, c := "service "+spec.Name, spec.TaskTemplate.ContainerSpec
	if c == nil {
		return
	}
	s.use(user, Image, c.Image)
	for _, m := range c.Mounts {
		s.useMount(user, cmp.Or(m.Type, mount.TypeBind), m.Source, m.Source)
	}
	for _, ref := range c.Secrets {
		s.use(user, Secret, ref.SecretName)
	}
	for _, ref := range c.Configs {
		s.use(user, Config, ref.ConfigName)
	}
	for _, n := range spec.TaskTemplate.Networks {
		s.use(user, Network, cmp.Or(networks[n.Target], n.Target))
	}
	if placement := spec.TaskTemplate.Placement; placement != nil {
		rules := slices.Clone(placement.Constraints)
		for _, preference := range placement.Preferences {
			if preference.Spread != nil {
				rules = append(rules, preference.Spread.SpreadDescriptor)
			}
		}
		for _, rule := range rules {
			s.use(user, Node, rule)
		}
	}
}

// isSuperseded reports whether the source has a more recent definition of a task's container: its service's spec on a
// manager, or a later container of that service on a worker.
func isSuperseded(c container.Summary, src Source) bool {
	service := c.Labels[serviceLabel]
	return service != "" && (src.Info.Swarm.ControlAvailable || slices.ContainsFunc(src.Containers, func(other container.Summary) bool {
		return other.Labels[serviceLabel] == service && other.Created > c.Created
	}))
}

// addContainer adds the objects of a container, or only its volumes.
func (s *selection) addContainer(c container.Summary, onlyVolumes bool) {
	user := workloadOf(c)
	for _, m := range c.Mounts {
		if m.Type == mount.TypeVolume || !onlyVolumes {
			s.useMount(user, m.Type, m.Name, m.Source)
		}
	}
	if onlyVolumes {
		return
	}
	s.use(user, Image, c.Image)
	if c.NetworkSettings != nil {
		for name := range c.NetworkSettings.Networks {
			s.use(user, Network, name)
		}
	}
}

// workloadOf returns the service of a task's container, or else the container itself.
func workloadOf(c container.Summary) string {
	if service := c.Labels[serviceLabel]; service != "" {
		return "service " + service
	}
	return "container " + containerName(c)
}

// containerName returns a container's own name. Its other names are links, in the form /PARENT/ALIAS.
func containerName(c container.Summary) string {
	for _, name := range c.Names {
		if name = strings.TrimPrefix(name, "/"); !strings.Contains(name, "/") {
			return name
		}
	}
	return c.ID
}
