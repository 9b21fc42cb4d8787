// Package kernelfeature detects the cgroup controllers that a host is missing, and removes the limits that need them.
package kernelfeature

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// The features that confine a container. The names are part of the API.
const (
	Memory   = "memory"
	CPU      = "cpu"
	CPUQuota = "cpu-quota"
	CPUSet   = "cpuset"
	PIDs     = "pids"
	IO       = "io"
	Swap     = "swap"
	Seccomp  = "seccomp"
)

// Controller is a cgroup controller, or an optional part of one.
type Controller struct {
	Name string
	// limits describes the settings that need the controller, and option is the kernel's build option for it.
	limits, option string
	// v1File exists if cgroup v1 has the controller.
	v1File string
	// drop removes the controller's settings, and reports whether there were any.
	drop func(*specs.LinuxResources) bool
}

func controllers() []Controller {
	return []Controller{
		{Memory, "memory limits", "MEMCG", "memory/memory.limit_in_bytes", func(r *specs.LinuxResources) bool { return reset(r.Memory) }},
		{CPU, "CPU shares", "FAIR_GROUP_SCHED", "cpu/cpu.shares", func(r *specs.LinuxResources) bool { return reset(&r.CPU.Shares) }},
		{CPUQuota, "CPU limits", "CFS_BANDWIDTH", "cpu/cpu.cfs_quota_us", func(r *specs.LinuxResources) bool {
			r.CPU.Period = nil
			return reset(&r.CPU.Quota)
		}},
		{CPUSet, "CPU sets", "CPUSETS", "cpuset/cpuset.cpus", func(r *specs.LinuxResources) bool { return reset(&r.CPU.Cpus, &r.CPU.Mems) }},
		{PIDs, "PID limits", "CGROUP_PIDS", "pids/tasks", func(r *specs.LinuxResources) bool { return reset(&r.Pids) }},
		{IO, "block I/O limits", "BLK_CGROUP", "blkio/tasks", func(r *specs.LinuxResources) bool { return reset(&r.BlockIO) }},
	}
}

// reset zeroes the fields, and reports whether any was set.
func reset[T comparable](fields ...*T) (wasSet bool) {
	var zero T
	for _, f := range fields {
		wasSet = wasSet || *f != zero
		*f = zero
	}
	return wasSet
}

// Problem describes the controller's absence.
func (c Controller) Problem() string {
	return fmt.Sprintf("the kernel does not support %s, because the %s cgroup controller is missing", c.limits, c.Name)
}

// Remedy describes how to enable the controller.
func (c Controller) Remedy() string {
	if c.Name == Memory {
		return "Boot with cgroup_enable=memory and without cgroup_disable=memory (on a Raspberry Pi, edit /boot/firmware/cmdline.txt)"
	}
	return "Boot a kernel with CONFIG_" + c.option + " and without cgroup_disable"
}

// Warning is the message for a container that runs without the controller's limits.
func (c Controller) Warning() string {
	return "Limit ignored: " + c.Problem() + ". " + c.Remedy() + "."
}

// Missing is a list of unavailable controllers.
type Missing []Controller

// Detect returns the controllers that this host is missing.
func Detect() Missing { return DetectIn(os.DirFS("/sys/fs/cgroup")) }

// DetectIn is like [Detect] for a given cgroup mount.
func DetectIn(cgroups fs.FS) Missing {
	exists := func(pattern string) bool {
		files, _ := fs.Glob(cgroups, pattern) // the patterns are valid
		return len(files) > 0
	}
	list, err := fs.ReadFile(cgroups, "cgroup.controllers")
	if err != nil {
		return slices.DeleteFunc(controllers(), func(c Controller) bool { return exists(c.v1File) })
	}
	names := strings.Fields(string(list))
	// The root cgroup has no limit files, so only a child with the controller can show that quotas are missing.
	if slices.Contains(names, CPU) && (!exists("*/cpu.weight") || exists("*/cpu.max")) {
		names = append(names, CPUQuota)
	}
	return slices.DeleteFunc(controllers(), func(c Controller) bool { return slices.Contains(names, c.Name) })
}

// Includes reports whether the named controller is missing.
func (m Missing) Includes(name string) bool {
	return slices.ContainsFunc(m, func(c Controller) bool { return c.Name == name })
}

// Drop removes the settings that need a missing controller, and returns those controllers. r.Memory and r.CPU must not
// be nil.
func (m Missing) Drop(r *specs.LinuxResources) (needed Missing) {
	for _, c := range m {
		if c.drop(r) {
			needed = append(needed, c)
		}
	}
	return needed
}
