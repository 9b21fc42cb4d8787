package compose

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/muster/muster/convert/compose/internal/hostpath"
	"github.com/muster/muster/convert/compose/internal/layout"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/hostdata"
	"github.com/muster/muster/internal/volume/policy"
	projectvolume "github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
)

// addMounts adds the mounts of v to c.
func addMounts(p *project, c *clusterpb.ContainerSpec, v value) {
	for _, item := range v.Get("volumes").Items() {
		if p.bindHost || !isRelativeBind(item) && p.decisionOf(item).Action == hostpath.Keep {
			c.Mounts = append(c.Mounts, readMount(p, item))
		}
	}
	if !p.bindHost {
		addProjectBinds(p, c, v.Get("volumes").Items())
	}
	for _, item := range v.Get("tmpfs").Items() {
		c.Mounts = append(c.Mounts, readTmpfs(item))
	}
	for _, item := range v.Get(extension, "pod_volumes").Items() {
		m := mountPoint(item)
		m.Source = &clusterpb.Mount_Pod{Pod: &clusterpb.PodMount{Name: item.Get("source").Text()}}
		c.Mounts = append(c.Mounts, m)
	}
}

// labelProjectBinds adds the service's host mounts of the project's paths to [hostdata.ProjectBindsLabel]. The spec has
// only absolute paths, so the scheduler could not distinguish them from others.
func labelProjectBinds(p *project, s *clusterpb.ServiceSpec, v value) {
	targets := strings.FieldsFunc(s.GetLabels()[hostdata.ProjectBindsLabel], func(r rune) bool { return r == ',' })
	for _, item := range v.Get("volumes").Items() {
		source, target := item.Get("source").Text(), path.Clean(item.Get("target").Text())
		isBelow := path.IsAbs(source) && hostdata.Within(source, p.Abs(".")) && p.decisionOf(item).Action == hostpath.Keep
		if (isBelow || isRelativeBind(item) && p.bindHost) && !slices.Contains(targets, target) {
			targets = append(targets, target)
			s.Labels[hostdata.ProjectBindsLabel] = strings.Join(targets, ",")
		}
	}
}

// mountPoint returns a mount without its source.
func mountPoint(v value) *clusterpb.Mount {
	return &clusterpb.Mount{Target: path.Clean(v.Get("target").Text()), ReadOnly: get(v.Get("read_only"), flags.Bool)}
}

func readMount(p *project, v value) *clusterpb.Mount {
	m, source := mountPoint(v), v.Get("source")
	switch get(v.Get("type"), oneOf("volume", "bind", "tmpfs", "image", "cluster")) {
	case "volume", "cluster": // synonyms, because every named volume is a cluster object
		rejectOptions(v, "a volume", "bind", "tmpfs", "image")
		m.Source = &clusterpb.Mount_Volume{Volume: readVolumeMount(p, v)}
		if target := m.GetTarget(); target != "." && !path.IsAbs(target) && !template.Has(target) {
			m.Target = path.Join("/", target)
			v.Warnf("the target is relative, so the volume is mounted at %s; for a named volume, write NAME:/PATH", m.GetTarget())
		}
	case "bind":
		rejectOptions(v, "a bind", "volume", "tmpfs", "image", extension)
		b := &clusterpb.BindMount{
			Source:       cmp.Or(p.decisionOf(v).Host, p.hostPath(source, parse(source, flags.Name, source.Text()))),
			CreateSource: get(v.Get("bind", "create_host_path"), flags.Bool) && !p.isLocalFile(source.Text()),
		}
		setEnum(&b.Propagation, v.Get("bind", "propagation"))
		setEnum(&b.Recursion, v.Get("bind", "recursive"))
		m.Source = &clusterpb.Mount_Bind{Bind: b}
	case "tmpfs":
		rejectOptions(v, "a tmpfs", "volume", "bind", "image", extension)
		if source.Text() != "" {
			source.Errorf("does not apply to a tmpfs: remove it")
		}
		size, mode := v.Get("tmpfs", "size"), v.Get("tmpfs", "mode")
		m.Source = &clusterpb.Mount_Tmpfs{Tmpfs: &clusterpb.TmpfsMount{SizeBytes: get(size, flags.Size), Mode: get(mode, modeKind(mode))}}
	case "image":
		rejectOptions(v, "an image", "volume", "bind", "tmpfs", extension)
		m.Source = &clusterpb.Mount_Image{Image: &clusterpb.ImageMount{Image: source.Text(), Subpath: v.Get("image", "subpath").Text()}}
	}
	return m
}

// rejectOptions rejects options that belong to other mount types.
func rejectOptions(mount value, mountType string, groups ...string) {
	for _, group := range groups {
		for _, option := range mount.Get(group).Entries() {
			// Two options are exempt: selinux, because volume mounts also accept ":z", and create_host_path, because it
			// matters only for a missing host path.
			if key := option.Key(); key != "selinux" && key != "create_host_path" {
				option.Errorf("does not apply to %s: remove it", mountType)
			}
		}
	}
}

func readVolumeMount(p *project, v value) *clusterpb.VolumeMount {
	options := v.Get("volume")
	m := &clusterpb.VolumeMount{
		Volume: &clusterpb.VolumeSpec{}, NoCopy: get(options.Get("nocopy"), flags.Bool), Subpath: options.Get("subpath").Text(),
	}
	if source := v.Get("source"); source.Text() != "" {
		m.Volume = readVolumeSpec(p, p.declaration("volumes", source.Text(), source))
	}
	if !template.Has(m.GetVolume().GetName()) {
		// The declared volume has these settings. In the mount, a change to them would replace the tasks.
		maps.DeleteFunc(m.GetVolume().GetLabels(), func(key, _ string) bool { return policy.IsSetting(key) })
	}
	// An export declares the volume of a data path by name.
	m.CreateSubpath = projectvolume.PathOf(m.GetVolume()) != "" && m.GetSubpath() != "" && !layout.IsFileName(m.GetSubpath())
	putPairs(&m.Volume.Labels, options.Get("labels"))
	putPairs(&m.Volume.Options, v.Get(extension, "driver_opts"))
	return m
}

// readTmpfs reads PATH[:OPTION,...].
func readTmpfs(v value) *clusterpb.Mount {
	target, options, _ := strings.Cut(v.Text(), ":")
	t := &clusterpb.TmpfsMount{}
	m := &clusterpb.Mount{Target: path.Clean(target), Source: &clusterpb.Mount_Tmpfs{Tmpfs: t}}
	for option := range strings.SplitSeq(options, ",") {
		switch key, s, _ := strings.Cut(option, "="); key {
		case "", "defaults":
		case "noexec", "nosuid", "nodev": // these are the defaults, so they only cancel an earlier option
			t.Options = slices.DeleteFunc(t.GetOptions(), func(earlier string) bool { return "no"+earlier == key })
		case "ro", "rw":
			m.ReadOnly = key == "ro"
		case "size":
			t.SizeBytes = parse(v, flags.Size, s)
		case "mode":
			t.Mode = parse(v, octal, s)
		default:
			check(v, spec.ValidateTmpfsOption(option))
			t.Options = append(t.Options, option)
		}
	}
	return m
}
