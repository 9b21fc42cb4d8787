package text

import (
	"encoding/csv"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"github.com/muster/muster/convert/docker"
)

// mountText formats a mount in --mount syntax.
func mountText(m mount.Mount) string {
	parts := []string{"type=" + string(m.Type)}
	add := func(isSet bool, format string, args ...any) {
		if isSet {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	add(m.Source != "", "source=%s", m.Source)
	add(true, "target=%s", m.Target)
	add(m.ReadOnly, "readonly")
	if o := m.VolumeOptions; o != nil {
		add(o.Subpath != "", "volume-subpath=%s", o.Subpath)
		add(o.NoCopy, "volume-nocopy")
		pairs(add, "volume-label", o.Labels)
		if o.DriverConfig != nil {
			pairs(add, "volume-opt", o.DriverConfig.Options)
		}
	}
	if o := m.BindOptions; o != nil {
		add(o.Propagation != "", "bind-propagation=%s", o.Propagation)
		add(o.NonRecursive, "bind-recursive=disabled")
		add(o.ReadOnlyNonRecursive, "bind-recursive=writable")
		add(o.ReadOnlyForceRecursive, "bind-recursive=readonly")
		add(o.CreateMountpoint, "bind-create-src")
	}
	if o := m.TmpfsOptions; o != nil {
		add(o.SizeBytes != 0, "tmpfs-size=%d", o.SizeBytes)
		add(o.Mode != 0, "tmpfs-mode=%o", o.Mode)
		for _, option := range o.Options {
			add(true, "tmpfs-opt=%s", strings.Join(option, "="))
		}
	}
	if o := m.ImageOptions; o != nil {
		add(true, "image-subpath=%s", o.Subpath)
	}
	var line strings.Builder
	w := csv.NewWriter(&line) // quotes fields that contain a comma
	_ = w.Write(parts)        // writing to memory cannot fail
	w.Flush()
	return strings.TrimSuffix(line.String(), "\n")
}

func pairs(add func(isSet bool, format string, args ...any), key string, values map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		add(true, "%s=%s=%s", key, name, values[name])
	}
}

func (p layout) mounts(c docker.ContainerSpec) {
	for _, m := range c.Mounts {
		p.line(1, "Mount", mountText(m))
	}
}
