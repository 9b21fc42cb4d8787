package confinement

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/cgroups/v3"
	"github.com/containerd/containerd/v2/pkg/cap"

	"github.com/muster/muster/internal/host/kernelfeature"
	"github.com/muster/muster/proto/spec"
)

const cgroupRoot = "/sys/fs/cgroup"

// Machine describes the confinement features that a host supports.
type Machine struct {
	// Unified is true if the host uses cgroups v2.
	Unified bool
	// Missing lists the cgroup controllers that the host does not have.
	Missing kernelfeature.Missing
	// Swap is true if swap usage can be limited.
	Swap bool
	// Seccomp is true if the kernel can filter system calls.
	Seccomp bool
	// Caps are the capabilities that can be granted on this host. Some may be missing if the host is
	// itself a container.
	Caps []string
	// AppArmor is true if the kernel has AppArmor enabled.
	AppArmor bool
	// DefaultAppArmor is the profile of containers that specify none, or "". Inspect does not set it.
	DefaultAppArmor string
	// CPUs and Mems are the cores and memory nodes available to tasks, in the kernel's list format.
	// They are empty if unknown.
	CPUs, Mems string
}

// Inspect detects the confinement features of the host.
func Inspect() Machine {
	caps, err := cap.Current()
	if err != nil {
		caps = spec.Capabilities()
	}
	m := Machine{
		Caps:     caps,
		Missing:  kernelfeature.Detect(),
		Unified:  cgroups.Mode() == cgroups.Unified,
		Seccomp:  exists("/proc/sys/kernel/seccomp/actions_avail"),
		AppArmor: strings.HasPrefix(read("/sys/module/apparmor/parameters/enabled"), "Y"),
	}
	if m.Unified {
		m.Swap = limitsSwap(cgroupRoot, "/proc")
		m.CPUs, m.Mems = read(filepath.Join(cgroupRoot, "cpuset.cpus.effective")), read(filepath.Join(cgroupRoot, "cpuset.mems.effective"))
		return m
	}
	m.Swap = exists(filepath.Join(cgroupRoot, "memory/memory.memsw.limit_in_bytes"))
	m.CPUs, m.Mems = read(filepath.Join(cgroupRoot, "cpuset/cpuset.effective_cpus")), read(filepath.Join(cgroupRoot, "cpuset/cpuset.effective_mems"))
	return m
}

// limitsSwap reports whether a cgroup v2 hierarchy can limit swap. The root cgroup has no limit files, so
// limitsSwap checks the child cgroups that have the memory controller. Some init systems create no such
// child. In that case, limitsSwap checks whether the kernel supports swap, because a kernel with swap support
// enables swap accounting by default.
func limitsSwap(root, proc string) bool {
	if limits, _ := filepath.Glob(filepath.Join(root, "*", "memory.max")); len(limits) > 0 {
		return slices.ContainsFunc(limits, func(file string) bool { return exists(filepath.Join(filepath.Dir(file), "memory.swap.max")) })
	}
	return slices.Contains(strings.Fields(read(filepath.Join(root, "cgroup.controllers"))), "memory") && exists(filepath.Join(proc, "swaps"))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// read returns the content of a file that may not exist.
func read(path string) string {
	raw, _ := os.ReadFile(path)
	return strings.TrimSpace(string(raw))
}
