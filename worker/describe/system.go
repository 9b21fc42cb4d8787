package describe

import (
	"os"
	"strings"

	"github.com/containerd/cgroups/v3"
)

// OperatingSystem returns the distribution's display name, or "" if it is not known.
func OperatingSystem() string {
	release, _ := os.ReadFile("/etc/os-release") // empty on an error
	for line := range strings.Lines(string(release)) {
		if name, ok := strings.CutPrefix(line, "PRETTY_NAME="); ok {
			return strings.Trim(name, "\"'\n")
		}
	}
	return ""
}

// CgroupVersion returns 1 or 2.
func CgroupVersion() uint32 {
	if cgroups.Mode() == cgroups.Unified {
		return 2
	}
	return 1
}
