package runspec

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/proto/volume"
)

// mountProblem returns Docker's message for an invalid entry of Mounts, or "". The node checks the remaining rules.
func mountProblem(m mount.Mount) string {
	m.Type = mount.Type(strings.ToLower(string(m.Type))) // earlier releases accept any case
	switch {
	case !slices.Contains([]mount.Type{mount.TypeBind, mount.TypeVolume, mount.TypeTmpfs, mount.TypeImage}, m.Type):
		return "mount type unknown: use the Type bind, volume, tmpfs or image"
	case m.Target == "":
		return "field Target must not be empty"
	case m.Source == "" && m.Type == mount.TypeBind:
		return "field Source must not be empty"
	case m.Source != "" && m.Type == mount.TypeTmpfs:
		return "field Source must not be specified"
	case m.VolumeOptions != nil && m.Type != mount.TypeVolume:
		return "field VolumeOptions must not be specified"
	case m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil:
		return driverProblem(*m.VolumeOptions.DriverConfig)
	}
	return ""
}

func driverProblem(d mount.Driver) string {
	if d.Name != "" && d.Name != docker.VolumeDriver || len(d.Options) == 0 || d.Options[volume.SizeOption] != "" {
		return ""
	}
	for _, key := range slices.Sorted(maps.Keys(d.Options)) {
		if !slices.Contains([]string{"type", "device", "o"}, key) {
			return fmt.Sprintf("invalid option: %q: use type, device and o, as in mount(8), or size", key)
		}
	}
	for _, key := range []string{"device", "type"} {
		if d.Options[key] == "" {
			return fmt.Sprintf("missing required option: %q", key)
		}
	}
	return ""
}
