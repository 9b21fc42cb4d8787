package confinement

import (
	"cmp"
	"fmt"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/host/kernelfeature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// cpuPeriod is the CPU quota period in microseconds. It is the kernel's default.
const cpuPeriod = 100_000

// setLimits sets the task's resource limits. runc translates them for cgroups v1 or v2.
func setLimits(s *specs.Spec, l *clusterpb.Resources, m Machine) (err error) {
	r := s.Linux.Resources
	if r.Memory, err = memory(l, m); err != nil {
		return err
	}
	if r.CPU, err = cpu(l, m); err != nil {
		return err
	}
	if r.BlockIO, err = blockIO(l); err != nil {
		return err
	}
	if pids := l.GetPids(); pids > 0 {
		r.Pids = &specs.LinuxPids{Limit: &pids}
	}
	return nil
}

func memory(l *clusterpb.Resources, m Machine) (*specs.LinuxMemory, error) {
	out := &specs.LinuxMemory{}
	if m.Unified && l.GetOomKillDisable() {
		return nil, errtext.Invalidf("the container disables the OOM killer, which this node does not support: it uses cgroup v2")
	}
	if l.GetOomKillDisable() {
		out.DisableOOMKiller = new(true)
	}
	if l != nil && l.Swappiness != nil {
		if m.Unified {
			return nil, errtext.Invalidf("the container sets memory swappiness, which this node does not support: it uses cgroup v2")
		}
		out.Swappiness = new(uint64(l.GetSwappiness()))
	}
	bytes, swap := l.GetMemoryBytes(), l.GetSwapBytes()
	if bytes > 0 {
		out.Limit = &bytes
	}
	switch {
	case bytes == 0 || !m.Swap && swap <= 0 || m.Missing.Includes(kernelfeature.Memory):
	case !m.Swap:
		return nil, errtext.Invalidf("the container sets a swap limit, which this node's kernel does not support")
	case swap < 0:
		out.Swap = new(int64(-1))
	default:
		// The OCI Swap field limits the sum of memory and swap. A task gets no swap by default, so that it cannot evade
		// its memory limit by swapping.
		out.Swap = new(bytes + swap)
	}
	return out, nil
}

// protectMemory makes the kernel reclaim reserved memory last (memory.low). It does nothing on cgroups v1, which has
// only a soft limit. That limit is deprecated and ignored by recent kernels.
func protectMemory(memory *specs.LinuxMemory, reserved int64, m Machine) {
	if memory.Limit != nil {
		reserved = min(reserved, *memory.Limit)
	}
	if m.Unified && reserved > 0 && !m.Missing.Includes(kernelfeature.Memory) {
		memory.Reservation = &reserved
	}
}

func cpu(l *clusterpb.Resources, m Machine) (*specs.LinuxCPU, error) {
	out := &specs.LinuxCPU{Cpus: l.GetCpusetCpus(), Mems: l.GetCpusetMems()}
	if nano := l.GetNanoCpus(); nano > 0 {
		// Raise the quota to at least a millisecond, because the kernel rejects smaller quotas.
		out.Quota, out.Period = new(max(nano*cpuPeriod/1e9, 1000)), new(uint64(cpuPeriod))
	}
	if n := l.GetCpuShares(); n > 0 {
		out.Shares = new(uint64(n))
	}
	for _, set := range []struct{ label, want, have string }{{"CPUs", out.Cpus, m.CPUs}, {"memory nodes", out.Mems, m.Mems}} {
		want, _ := spec.Numbers(set.want)
		have, ok := spec.Numbers(set.have)
		for n := range want {
			if ok && set.have != "" && !have[n] {
				return nil, errtext.Invalidf("the container is pinned to %s %s, but this node has %s", set.label, set.want, set.have)
			}
		}
	}
	return out, nil
}

func blockIO(l *clusterpb.Resources) (*specs.LinuxBlockIO, error) {
	if l.GetBlkioWeight() == 0 && len(l.GetBlocks()) == 0 {
		return nil, nil //nolint:nilnil // no limit
	}
	out := &specs.LinuxBlockIO{}
	if n := l.GetBlkioWeight(); n > 0 {
		out.Weight = new(uint16(n))
	}
	for _, b := range l.GetBlocks() {
		major, minor, err := deviceNumbers(b.GetPath())
		if err != nil {
			return nil, err
		}
		for _, rate := range []struct {
			list *[]specs.LinuxThrottleDevice
			n    uint64
		}{
			{&out.ThrottleReadBpsDevice, b.GetReadBps()},
			{&out.ThrottleWriteBpsDevice, b.GetWriteBps()},
			{&out.ThrottleReadIOPSDevice, b.GetReadIops()},
			{&out.ThrottleWriteIOPSDevice, b.GetWriteIops()},
		} {
			if rate.n > 0 {
				one := specs.LinuxThrottleDevice{Rate: rate.n}
				one.Major, one.Minor = major, minor
				*rate.list = append(*rate.list, one)
			}
		}
	}
	return out, nil
}

// WeighDevices adds relative block I/O weights, by device path, to resource limits.
func WeighDevices(r *specs.LinuxResources, weights map[string]uint32) (err error) {
	for path, weight := range weights {
		one := specs.LinuxWeightDevice{Weight: new(uint16(weight))}
		if one.Major, one.Minor, err = deviceNumbers(path); err != nil {
			return err
		}
		r.BlockIO = cmp.Or(r.BlockIO, &specs.LinuxBlockIO{})
		r.BlockIO.WeightDevice = append(r.BlockIO.WeightDevice, one)
	}
	return nil
}

// deviceNumbers returns the major and minor numbers of a block device.
func deviceNumbers(device string) (major, minor int64, err error) {
	path, err := resolveDevice(device)
	if err != nil {
		return 0, 0, err
	}
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return 0, 0, fmt.Errorf("stat %s: %w", device, err)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, 0, errtext.Invalidf("%s on this node is not a block device", device)
	}
	major, minor = int64(unix.Major(stat.Rdev)), int64(unix.Minor(stat.Rdev))
	if exists(fmt.Sprintf("/sys/dev/block/%d:%d/partition", major, minor)) {
		return 0, 0, errtext.Invalidf("%s on this node is a partition, and only whole disks can be limited", device)
	}
	return major, minor, nil
}
