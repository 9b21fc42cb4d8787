package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

const (
	maxMounts     = 128 // per container
	maxVolumeName = 255 // file name limit
	maxFileMode   = 0o7777
)

var volumeName = lazyregexp.New(`^[a-zA-Z0-9][-_.a-zA-Z0-9]*$`)

// mountableProcFiles lists the files in /proc that can be mounted over. These are the files that lxcfs provides for
// containers. runc rejects mounts over any other file in /proc.
const mountableProcFiles = "/proc/cpuinfo /proc/diskstats /proc/loadavg /proc/meminfo /proc/slabinfo /proc/stat /proc/swaps /proc/uptime"

// MountPath returns the cleaned path of a mount inside the container.
func MountPath(m *clusterpb.Mount) string { return path.Clean(m.GetTarget()) }

// validateMounts validates a container's mount sources and targets. Templates must already be
// expanded.
func validateMounts(c *clusterpb.ContainerSpec) error {
	if n := len(c.GetMounts()); n > maxMounts {
		return invalid("%d mounts: a container can have at most %d", n, maxMounts)
	}
	for i, m := range c.GetMounts() {
		if err := validateTarget(m.GetTarget()); err != nil {
			return err
		}
		if err := validateSource(m); err != nil {
			return fmt.Errorf("mount at %s: %w", m.GetTarget(), err)
		}
		at := MountPath(m)
		for _, other := range c.GetMounts()[:i] {
			if MountPath(other) == at {
				return invalid("two mounts at %s: a path can have only one", at)
			}
		}
		for _, ref := range c.GetFiles() {
			if conceals(ref, at) {
				return invalid("mount at %s: %s is at %s, and nothing can be mounted on or inside it", at, file.Name(ref), file.Path(ref))
			}
		}
	}
	return nil
}

func validateTarget(target string) error {
	at := path.Clean(target)
	switch {
	case !path.IsAbs(target) || at == "/" || len(target) > maxPath:
		return invalid("mount target %s: use an absolute path below /", text.Quote(target))
	case within(at, "/proc") && !slices.Contains(strings.Fields(mountableProcFiles), at):
		return invalid("mount target %s: cannot mount inside a kernel file system", text.Quote(target))
	}
	return text.CheckLine("mount target", target)
}

// validateSource validates the source of a mount.
func validateSource(m *clusterpb.Mount) error {
	switch from := m.GetSource().(type) {
	case *clusterpb.Mount_Volume:
		return validateVolumeMount(from.Volume)
	case *clusterpb.Mount_Bind:
		if s := from.Bind.GetSource(); !path.IsAbs(s) || len(s) > maxPath {
			return invalid("bind source %s: use an absolute path on the node", text.Quote(s))
		}
		return text.CheckLine("bind source", from.Bind.GetSource())
	case *clusterpb.Mount_Pod:
		return validatePodMount(from.Pod)
	case *clusterpb.Mount_Tmpfs:
		return validateTmpfs(from.Tmpfs)
	case *clusterpb.Mount_Image:
		if _, err := image.Parse(from.Image.GetImage()); err != nil {
			return err
		}
		return validateSubpath(from.Image.GetSubpath())
	}
	return invalid("it has no type: use volume, bind, tmpfs, image or pod")
}

func validateVolumeMount(m *clusterpb.VolumeMount) error {
	v := m.GetVolume()
	if path.IsAbs(v.GetName()) {
		return invalid("volume name %s: for a path on the node use a mount of type bind", text.Quote(v.GetName()))
	}
	if strings.HasPrefix(v.GetName(), "group:") {
		return invalid("volume name %s: tasks do not pick from a group; give each replica its own volume with a name such as data-{{.Task.Slot}}", text.Quote(v.GetName()))
	}
	if v.GetName() == "" && m.GetSubpath() != "" && !m.GetCreateSubpath() {
		return invalid("an anonymous volume is empty: it cannot have a subpath")
	}
	if err := validateVolume(v); err != nil {
		return err
	}
	return validateSubpath(m.GetSubpath())
}

func validatePodMount(m *clusterpb.PodMount) error {
	if size := m.GetSizeBytes(); size < 0 || size > maxMemory || size > 0 && !m.GetMemory() {
		return invalid("pod volume size %d bytes: only a volume in memory has a size, of up to 1 PiB", size)
	}
	return cmp.Or(validatePodName("pod volume name", m.GetName()), validateSubpath(m.GetSubpath()))
}

func validateTmpfs(t *clusterpb.TmpfsMount) error {
	switch {
	case t.GetSizeBytes() < 0 || t.GetSizeBytes() > maxMemory:
		return invalid("tmpfs size %d bytes: use 0 for half of the memory, or up to 1 PiB", t.GetSizeBytes())
	case t.GetMode() > maxFileMode:
		return invalid("tmpfs mode %#o: use 0 to %#o", t.GetMode(), maxFileMode)
	case len(t.GetOptions()) > maxTmpfsOptions:
		return invalid("%d tmpfs options: use at most %d", len(t.GetOptions()), maxTmpfsOptions)
	}
	for _, o := range t.GetOptions() {
		if err := ValidateTmpfsOption(o); err != nil {
			return err
		}
	}
	return nil
}

const maxTmpfsOptions = 16

// tmpfsOption matches the options that affect only the tmpfs itself. The restriction is needed because runc would also
// accept options such as "bind". Numbers must not have a leading zero, because the kernel would read them as octal.
var tmpfsOption = lazyregexp.New(`^((no)?(exec|suid|dev|(dir|rel|strict)?atime)|(a|dir)?sync|[ug]id=(0|[1-9]\d{0,9})|nr_inodes=(0|[1-9]\d{0,8})[kKmMgG]?)$`)

// ValidateTmpfsOption checks one element of TmpfsMount.options.
func ValidateTmpfsOption(option string) error {
	if !tmpfsOption.MatchString(option) {
		return invalid("tmpfs option %s: use [no]exec, [no]suid, [no]dev, uid=N, gid=N, nr_inodes=N, or an atime or sync option", text.Quote(option))
	}
	if tmpfsOwner(option) > math.MaxInt32 {
		return invalid("tmpfs option %s: use an ID from 0 to %d", option, math.MaxInt32)
	}
	return nil
}

// tmpfsOwner returns the ID in a uid or gid option, and 0 for any other option.
func tmpfsOwner(option string) (id uint64) {
	if key, value, _ := strings.Cut(option, "="); key == "uid" || key == "gid" {
		id, _ = strconv.ParseUint(value, 10, 32) // the maximum if it is out of range
	}
	return id
}

// validateSubpath rejects a subpath that lexically escapes its volume or image.
func validateSubpath(sub string) error {
	if path.IsAbs(sub) || strings.HasPrefix(path.Clean(sub)+"/", "../") || len(sub) > maxPath {
		return invalid("subpath %s: use a relative path that does not escape the mount source", text.Quote(sub))
	}
	return text.CheckLine("subpath", sub)
}

// anyText reports whether the predicate is true for any string in a mount.
func anyText(m *clusterpb.Mount, is func(string) bool) bool {
	found := errors.New("found")
	return text.Each(m, func(_ protoreflect.FieldDescriptor, _ bool, s string) error {
		if is(s) {
			return found
		}
		return nil
	}) != nil
}

// expandMount fills in the templates of a mount.
func expandMount(m *clusterpb.Mount, e *template.Expander) (err error) {
	fill := func(s *string) {
		if err == nil {
			*s, err = e.Expand(*s)
		}
	}
	fillAll := func(values map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(values)) {
			v := values[key]
			fill(&v)
			values[key] = v
		}
	}
	written := m.GetTarget()
	fill(&m.Target)
	switch from := m.GetSource().(type) {
	case *clusterpb.Mount_Bind:
		fill(&from.Bind.Source)
	case *clusterpb.Mount_Image:
		fill(&from.Image.Subpath)
	case *clusterpb.Mount_Pod:
		fill(&from.Pod.Subpath)
	case *clusterpb.Mount_Volume:
		fill(&from.Volume.Subpath)
		if v := from.Volume.GetVolume(); v != nil {
			fill(&v.Name)
			fillAll(v.GetLabels())
			fillAll(v.GetOptions())
		}
	}
	if err != nil {
		return fmt.Errorf("mount at %s: %w", written, err)
	}
	return nil
}

// VolumesOf returns the named volumes that a task mounts on a node. If n is nil, it omits volumes
// whose name depends on the node.
func VolumesOf(t *clusterpb.Task, n *clusterpb.Node) []string {
	return volumesOf(t, n, func(*clusterpb.Mount) bool { return true })
}

// OwnVolumes is like VolumesOf with a nil node, but returns only the volumes that no other task of the service mounts.
// The replicas argument is the service's replica count.
func OwnVolumes(t *clusterpb.Task, replicas uint32) []string {
	return volumesOf(t, nil, func(m *clusterpb.Mount) bool {
		return replicas <= 1 || strings.Contains(m.GetVolume().GetVolume().GetName(), ".Task.")
	})
}

// WritableVolumes is like VolumesOf, but returns only the volumes that the task can write to.
func WritableVolumes(t *clusterpb.Task, n *clusterpb.Node) []string {
	return volumesOf(t, n, func(m *clusterpb.Mount) bool { return !m.GetReadOnly() })
}

func volumesOf(t *clusterpb.Task, n *clusterpb.Node, is func(*clusterpb.Mount) bool) (names []string) {
	for _, m := range pod.Mounts(t.GetSpec()) {
		name := m.GetVolume().GetVolume().GetName()
		if name == "" || !is(m) || n == nil && strings.Contains(name, ".Node.") {
			continue
		}
		if template.Has(name) {
			values := valuesOf(t, template.Node{Hostname: n.GetDescription().GetHostname(), IP: n.GetDescription().GetDataAddr()})
			values.Node.ID = n.GetId() // the task may not be assigned yet
			filled, err := template.New(values).Expand(name)
			if err != nil {
				continue // the task's node reports the error
			}
			name = filled
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// normalizeMount normalizes a mount by making its defaults explicit. The "images" argument lists the service's resolved
// images.
func normalizeMount(m *clusterpb.Mount, images []*clusterpb.ResolvedImage) {
	m.Target = MountPath(m)
	if i := m.GetImage(); i != nil {
		i.Image = content(images, i.GetImage())
	}
	if b := m.GetBind(); b != nil {
		b.Source = path.Clean(b.GetSource())
		b.Propagation = max(b.GetPropagation(), clusterpb.BindMount_PROPAGATION_RPRIVATE)
		b.Recursion = max(b.GetRecursion(), clusterpb.BindMount_RECURSION_ENABLED)
	}
}
