package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/pkg/cap"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/worker/executor/confinement"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// killed is the exit status of a process that the kernel kills: 128 + SIGKILL.
	killed = 137
)

// host describes the features and limits of the host.
type host struct {
	confinement.Machine
	cores int
	// cgroups is the cgroup mount point.
	cgroups string
	// recursive is true if recursive read-only mounts are supported (Linux 5.12).
	recursive bool
	// files is the highest open file limit that a process can be given.
	files uint64
	// oomFloor is the lowest oom_score_adj that can be set on this host.
	oomFloor int
}

// oomFloor returns -1000 if this process may lower its oom_score_adj, and the current value otherwise. Lowering the
// value requires CAP_SYS_RESOURCE, which some containers do not have.
func oomFloor() int {
	const capSysResource = 24 // linux/capability.h
	for line := range strings.Lines(readFile("/proc/self/status")) {
		if hex, ok := strings.CutPrefix(line, "CapEff:"); ok {
			effective, err := strconv.ParseUint(strings.TrimSpace(hex), 16, 64)
			if err == nil && effective&(1<<capSysResource) != 0 {
				return -1000
			}
		}
	}
	own, err := strconv.Atoi(strings.TrimSpace(readFile("/proc/self/oom_score_adj")))
	if err != nil {
		return 0
	}
	return own
}

// inspectHost detects the features and limits of the host.
func inspectHost() host {
	return host{
		Machine: confinement.Inspect(), cores: runtime.NumCPU(), cgroups: cgroupRoot, files: openFiles(), oomFloor: oomFloor(),
		recursive: !errors.Is(unix.MountSetattr(-1, "", 0, new(unix.MountAttr)), unix.ENOSYS),
	}
}

// openFiles returns Docker's open file limit, capped at the host's maximum. A process without
// CAP_SYS_RESOURCE cannot raise its hard limit.
func openFiles() uint64 {
	var own unix.Rlimit
	caps, err := cap.Current()
	if err != nil || slices.Contains(caps, "CAP_SYS_RESOURCE") || unix.Getrlimit(unix.RLIMIT_NOFILE, &own) != nil {
		return defaultFiles
	}
	return min(defaultFiles, own.Max)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// oomKilled reports whether a process in the cgroup was OOM-killed. The counter exists until the
// task is released and its cgroup removed, so no event can be missed.
func (h host) oomKilled(cgroup string) bool {
	path := filepath.Join(h.cgroups, "memory", cgroup, "memory.oom_control")
	if h.Unified {
		path = filepath.Join(h.cgroups, cgroup, "memory.events")
	}
	return oomKills(readFile(path)) > 0
}

// oomKills reads the counter oom_kill of memory.events or memory.oom_control.
func oomKills(content string) uint64 {
	for line := range strings.Lines(content) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), " "); ok && key == "oom_kill" {
			n, _ := strconv.ParseUint(value, 10, 64)
			return n
		}
	}
	return 0
}
