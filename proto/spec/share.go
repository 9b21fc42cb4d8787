package spec

import (
	"strconv"
	"strings"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Limits that both cgroup v1 and v2 accept.
const (
	minShares, maxShares = 2, 262_144
	minWeight, maxWeight = 10, 1000
	maxSwappiness        = 100
	maxCPU               = 8191 // the highest CPU number that Linux can be built for
)

// validateShares validates the swap, OOM, CPU share, cpuset and block I/O settings.
func validateShares(limits, reservations *clusterpb.Resources) error {
	if hasShares(reservations) {
		return invalid("swap, shares, cpusets and devices are limits: they cannot be reserved")
	}
	swap, memory := limits.GetSwapBytes(), limits.GetMemoryBytes()
	switch {
	case swap < -1 || swap > maxMemory:
		return invalid("swap limit %d bytes: use up to 1 PiB, or -1 for no limit", swap)
	case swap != 0 && memory == 0:
		return invalid("swap limit: it needs a memory limit")
	case limits.GetOomKillDisable() && memory == 0:
		return invalid("oom kill disable: it needs a memory limit, or the node would run out of memory")
	case limits.GetSwappiness() > maxSwappiness:
		return invalid("swappiness %d: use 0 to %d", limits.GetSwappiness(), maxSwappiness)
	}
	if n := limits.GetCpuShares(); n != 0 && (n < minShares || n > maxShares) {
		return invalid("cpu shares %d: use %d to %d, or 0 for 1024", n, minShares, maxShares)
	}
	if n := limits.GetBlkioWeight(); n != 0 && (n < minWeight || n > maxWeight) {
		return invalid("blkio weight %d: use %d to %d, or 0 for the node's default", n, minWeight, maxWeight)
	}
	for _, set := range [][2]string{{"cpuset cpus", limits.GetCpusetCpus()}, {"cpuset mems", limits.GetCpusetMems()}} {
		if _, ok := Numbers(set[1]); !ok {
			return invalid("%s %s: use a list such as 0-2,7", set[0], text.Quote(set[1]))
		}
	}
	return validateBlocks(limits.GetBlocks())
}

func validateBlocks(blocks []*clusterpb.BlockLimit) error {
	seen := make(map[string]bool)
	for _, b := range blocks {
		if err := validateDevicePath(b.GetPath()); err != nil {
			return err
		}
		if seen[b.GetPath()] {
			return invalid("device %s is limited twice", b.GetPath())
		}
		seen[b.GetPath()] = true
	}
	return nil
}

// hasShares reports whether r sets any swap, OOM, CPU share, cpuset or block I/O field.
func hasShares(r *clusterpb.Resources) bool {
	return r != nil && (r.GetSwapBytes() != 0 || r.Swappiness != nil || r.GetCpuShares() != 0 || r.GetCpusetCpus() != "" || r.GetCpusetMems() != "" ||
		r.GetBlkioWeight() != 0 || len(r.GetBlocks()) > 0 || r.GetOomKillDisable())
}

// Numbers parses a list of cores or memory nodes in the kernel's format, "0-2,7". It returns nil
// for an empty list. ok is false for an invalid list.
func Numbers(list string) (numbers map[int]bool, ok bool) {
	if list = strings.TrimSpace(list); list == "" || len(list) > maxDomain {
		return nil, list == ""
	}
	numbers = make(map[int]bool)
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		first, err := strconv.ParseUint(from, 10, 16)
		last := first
		if isRange && err == nil {
			last, err = strconv.ParseUint(to, 10, 16)
		}
		if err != nil || first > last || last > maxCPU {
			return nil, false
		}
		for n := first; n <= last; n++ {
			numbers[int(n)] = true
		}
	}
	return numbers, true
}
