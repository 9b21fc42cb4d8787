package runspec

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// driveLetter matches "-v d:/data", which Docker's CLI takes for a Windows path and sends as an anonymous volume.
var driveLetter = regexp.MustCompile(`^[a-zA-Z]:/`)

// mounts returns Binds, Mounts, Tmpfs and Volumes in the format of Mounts, without the options of a tmpfs.
func (s Settings) mounts() (all []mount.Mount, err error) {
	binds, anonymous := s.bindsAndAnonymousVolumes()
	for _, written := range binds {
		m, _, err := parseBind(written)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	for _, m := range s.HostConfig.Mounts {
		if problem := mountProblem(m); problem != "" {
			return nil, rest.Invalidf("invalid mount config for type %q: %s", m.Type, problem)
		}
		if o := m.TmpfsOptions; o != nil {
			m.TmpfsOptions = &mount.TmpfsOptions{SizeBytes: o.SizeBytes, Mode: o.Mode}
		}
		all = append(all, m)
	}
	for _, target := range slices.Sorted(maps.Keys(s.HostConfig.Tmpfs)) {
		all = append(all, mount.Mount{Type: mount.TypeTmpfs, Target: target, ReadOnly: slices.Contains(strings.Split(s.HostConfig.Tmpfs[target], ","), "ro")})
	}
	taken := make(map[string]bool)
	for _, m := range all {
		at := path.Clean(m.Target)
		switch {
		case !path.IsAbs(at):
			return nil, rest.Invalidf("invalid mount path: '%s' mount path must be absolute", m.Target)
		case at == "/":
			return nil, rest.Invalidf("invalid specification: destination can't be '/'")
		case taken[at]:
			return nil, rest.Invalidf("Duplicate mount point: %s", at)
		}
		taken[at] = true
	}
	for _, target := range anonymous {
		if at := path.Join("/", target); !taken[at] {
			all, taken[at] = append(all, mount.Mount{Type: mount.TypeVolume, Target: at}), true
		}
	}
	return all, nil
}

// bindsAndAnonymousVolumes returns Binds and the keys of Volumes. A key that names a volume counts as a bind.
func (s Settings) bindsAndAnonymousVolumes() (binds, anonymous []string) {
	binds = slices.Clone(s.HostConfig.Binds)
	for _, written := range slices.Sorted(maps.Keys(s.Config.Volumes)) {
		if driveLetter.MatchString(written) {
			binds = append(binds, written)
		} else {
			anonymous = append(anonymous, written)
		}
	}
	return binds, anonymous
}

// parseBind reads an entry of Binds: [SOURCE:]TARGET[:MODE]. A source that is not an absolute path names a volume.
func parseBind(written string) (m mount.Mount, mode string, err error) {
	parts := strings.Split(written, ":")
	if len(parts) == 1 {
		parts = []string{"", written}
	} else if len(parts) > 3 || parts[0] == "" {
		return m, "", rest.Invalidf("invalid volume specification: '%s'", written)
	}
	m = mount.Mount{Type: mount.TypeVolume, Source: parts[0], Target: parts[1]}
	if !path.IsAbs(m.Target) || path.Clean(m.Target) == "/" {
		return m, "", rest.Invalidf("invalid volume specification: '%s': the mount path must be absolute, and cannot be '/'", written)
	}
	if path.IsAbs(m.Source) {
		m.Type, m.BindOptions = mount.TypeBind, &mount.BindOptions{CreateMountpoint: true}
	}
	if len(parts) == 3 {
		mode = parts[2]
	}
	if mode != "" && !applyMode(&m, mode) {
		return m, "", rest.Invalidf("invalid mount config for type %q: invalid mode: %s", m.Type, mode)
	}
	return m, mode, nil
}

// applyMode applies the comma-separated options of a Binds entry. It reports whether they are valid. A valid entry has
// at most one option from each group.
func applyMode(m *mount.Mount, mode string) bool {
	seen := make(map[string]bool)
	for option := range strings.SplitSeq(mode, ",") {
		var group string
		switch {
		case option == "ro" || option == "rw":
			group, m.ReadOnly = "access", option == "ro"
		case option == "z" || option == "Z": // as on a Docker host without SELinux, there is nothing to relabel
			group = "label"
		case option == "consistent" || option == "cached" || option == "delegated":
			group, m.Consistency = "consistency", mount.Consistency(option)
		case option == "nocopy" && m.Type == mount.TypeVolume:
			group, m.VolumeOptions = "copy", &mount.VolumeOptions{NoCopy: true}
		case slices.Contains(mount.Propagations, mount.Propagation(option)) && m.Type == mount.TypeBind:
			group, m.BindOptions.Propagation = "propagation", mount.Propagation(option)
		}
		if group == "" || seen[group] {
			return false
		}
		seen[group] = true
	}
	return true
}

// BindMode returns the MODE of the Binds entry for a target, or "".
func (s Settings) BindMode(target string) string {
	for _, written := range s.HostConfig.Binds {
		if m, mode, err := parseBind(written); err == nil && path.Clean(m.Target) == target {
			return mode
		}
	}
	return ""
}

// convertMounts converts the mount settings that services do not have.
func convertMounts(c *converter) {
	h := c.HostConfig
	if h.VolumeDriver != "" && h.VolumeDriver != docker.VolumeDriver {
		// As in Docker, an unknown driver is an error only if the container has a volume.
		hasVolume := slices.ContainsFunc(c.container().GetMounts(), func(m *clusterpb.Mount) bool { return m.GetVolume() != nil })
		c.rejectIf(hasVolume, "VolumeDriver %q is not supported: use %s", h.VolumeDriver, docker.VolumeDriver)
		c.warnIf(true, "VolumeDriver %q is discarded: all volumes have the driver %s.", h.VolumeDriver, docker.VolumeDriver)
	}
	c.spec.VolumesFrom = h.VolumesFrom
	options := make(map[string]string)
	for target, written := range h.Tmpfs {
		options[path.Clean(target)] = written
	}
	for _, m := range h.Mounts {
		if m.TmpfsOptions == nil {
			continue
		}
		var list []string
		for _, option := range m.TmpfsOptions.Options {
			list = append(list, strings.Join(option, "="))
		}
		options[path.Clean(m.Target)] = strings.Join(list, ",")
	}
	maps.DeleteFunc(options, func(_, written string) bool { return written == "" })
	c.spec.Runtime.TmpfsOptions = options
}
