package containerd

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/userns"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/cgroup"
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
	// files is the default open file limit, and maxFiles the highest one that a process can be given.
	files, maxFiles uint64
	// oomFloor is the lowest oom_score_adj that can be set on this host.
	oomFloor int
	// nested is true if the daemon runs in a user namespace, as in an unprivileged LXC container.
	nested bool
}

// inspectHost detects the features and limits of the host.
func inspectHost() host {
	h := host{
		Machine: confinement.Inspect(), cores: runtime.NumCPU(), cgroups: cgroupRoot, files: defaultFiles, oomFloor: -1000,
		recursive: !errors.Is(unix.MountSetattr(-1, "", 0, new(unix.MountAttr)), unix.ENOSYS),
		nested:    userns.RunningInUserNS(),
	}
	if limit, err := strconv.ParseUint(strings.TrimSpace(readFile("/proc/sys/fs/nr_open")), 10, 64); err == nil {
		h.files, h.maxFiles = min(h.files, limit), limit
	}
	// Raising a hard limit and lowering oom_score_adj both need this capability in the initial user namespace.
	if !h.nested && slices.Contains(h.Caps, "CAP_SYS_RESOURCE") {
		return h
	}
	var own unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &own) == nil {
		h.files, h.maxFiles = min(h.files, own.Max), min(cmp.Or(h.maxFiles, own.Max), own.Max)
	}
	h.oomFloor, _ = strconv.Atoi(strings.TrimSpace(readFile("/proc/self/oom_score_adj")))
	return h
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// oomKilled reports whether a process in the cgroup was OOM-killed. The counter exists until the
// task is released and its cgroup removed, so no event can be missed.
func (h host) oomKilled(group string) bool {
	path := filepath.Join(h.cgroups, "memory", group, "memory.oom_control")
	if h.Unified {
		path = filepath.Join(h.cgroups, group, "memory.events")
	}
	return oomKills(readFile(path)) > 0
}

// oomKills reads the counter oom_kill of memory.events or memory.oom_control.
func oomKills(content string) uint64 { return uint64(cgroup.Field(content, "oom_kill")) }
