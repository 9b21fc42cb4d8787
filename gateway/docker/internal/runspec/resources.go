package runspec

import (
	"math"
	"slices"

	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/container"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// minReservation is Docker's lowest memory reservation, in bytes. The node accepts less.
const minReservation = 6 << 20

func convertResources(c *converter, kernel kernelMemory) {
	r := c.HostConfig.Resources
	checkMemory(c, r)
	c.rejectIf(r.CPUShares < 0 || r.CPUShares > math.MaxUint32, "invalid CPU shares (%d): value must be a positive integer", r.CPUShares)
	for _, set := range [][2]string{{"cpus", r.CpusetCpus}, {"mems", r.CpusetMems}} {
		_, ok := spec.Numbers(set[1])
		c.rejectIf(!ok, "Invalid value %s for cpuset %s", set[1], set[0])
	}
	c.rejectIf(r.BlkioWeight != 0 && (r.BlkioWeight < 10 || r.BlkioWeight > 1000), "Range of blkio weight is from 10 to 1000")
	c.rejectIf(r.IOMaximumBandwidth != 0 || r.IOMaximumIOps != 0, "IOMaximumBandwidth and IOMaximumIOps apply only to Windows")
	c.warnIf(r.CPUCount != 0 || r.CPUPercent != 0, "CpuCount and CpuPercent are discarded: they apply only to Windows.")
	c.warnIf(kernel != kernelMemory{}, "KernelMemory and KernelMemoryTCP are discarded: Linux has deprecated these limits.")
	limits := &clusterpb.Resources{
		NanoCpus: r.NanoCPUs, CpuShares: uint32(r.CPUShares), CpusetCpus: r.CpusetCpus, CpusetMems: r.CpusetMems,
		MemoryBytes: r.Memory, OomKillDisable: r.OomKillDisable != nil && *r.OomKillDisable,
		BlkioWeight: uint32(r.BlkioWeight), Blocks: blockLimits(r),
	}
	if r.Memory > 0 {
		limits.SwapBytes = max(r.MemorySwap-r.Memory, -1) // MemorySwap includes the memory; a negative value is unlimited
	}
	if r.MemorySwappiness != nil {
		limits.Swappiness = new(uint32(*r.MemorySwappiness))
	}
	if r.PidsLimit != nil {
		limits.Pids = *r.PidsLimit
	}
	c.spec.Task.Limits, c.spec.Task.Reservations = limits, &clusterpb.Resources{MemoryBytes: r.MemoryReservation}

	runtime := c.spec.GetRuntime()
	runtime.CgroupParent, runtime.CpuPeriod, runtime.CpuQuota = r.CgroupParent, r.CPUPeriod, r.CPUQuota
	runtime.CpuRealtimePeriod, runtime.CpuRealtimeRuntime = r.CPURealtimePeriod, r.CPURealtimeRuntime
	runtime.BlkioDeviceWeights = make(map[string]uint32)
	for _, d := range r.BlkioWeightDevice {
		if d != nil {
			runtime.BlkioDeviceWeights[d.Path] = uint32(d.Weight)
		}
	}
}

func checkMemory(c *converter, r container.Resources) {
	c.rejectIf(r.MemorySwap > 0 && r.MemorySwap < r.Memory, "Minimum memoryswap limit should be larger than memory limit")
	c.rejectIf(r.MemorySwap > 0 && r.Memory == 0, "You should always set the Memory limit when using Memoryswap limit")
	c.rejectIf(r.MemoryReservation != 0 && r.MemoryReservation < minReservation, "Minimum memory reservation allowed is 6MB")
	if n := r.MemorySwappiness; n != nil {
		c.rejectIf(*n < 0 || *n > 100, "Invalid value: %d, valid memory swappiness range is 0-100", *n)
	}
}

// blockLimits groups Docker's four lists of rates by device.
func blockLimits(r container.Resources) (limits []*clusterpb.BlockLimit) {
	add := func(rates []*blkiodev.ThrottleDevice, set func(*clusterpb.BlockLimit, uint64)) {
		for _, rate := range rates {
			if rate == nil {
				continue
			}
			i := slices.IndexFunc(limits, func(l *clusterpb.BlockLimit) bool { return l.GetPath() == rate.Path })
			if i < 0 {
				i, limits = len(limits), append(limits, &clusterpb.BlockLimit{Path: rate.Path})
			}
			set(limits[i], rate.Rate)
		}
	}
	add(r.BlkioDeviceReadBps, func(l *clusterpb.BlockLimit, rate uint64) { l.ReadBps = rate })
	add(r.BlkioDeviceWriteBps, func(l *clusterpb.BlockLimit, rate uint64) { l.WriteBps = rate })
	add(r.BlkioDeviceReadIOps, func(l *clusterpb.BlockLimit, rate uint64) { l.ReadIops = rate })
	add(r.BlkioDeviceWriteIOps, func(l *clusterpb.BlockLimit, rate uint64) { l.WriteIops = rate })
	return limits
}
