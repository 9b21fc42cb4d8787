package cgroup

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"
)

// A limit that Reserve sets is limitMark above a multiple of limitStep. That distinguishes it from an administrator's
// limit after a restart too. The mark is a multiple of every page size.
const limitStep, limitMark = 16 << 20, 3 << 16

const unlimited = 1 << 62 // stands for "max", and for the larger number that cgroup v1 reports

// Memory is the memory of a host in bytes. Available includes the cache of ZFS, which MemAvailable omits.
type Memory struct{ Total, Available int64 }

// HostMemory measures the host whose procfs is mounted at proc. It returns the zero value if that fails.
func HostMemory(proc string) Memory {
	info, arc := read(proc, "meminfo"), read(proc, "spl/kstat/zfs/arcstats")
	total, cache := Field(info, "MemTotal:")<<10, max(0, Field(arc, "size")-Field(arc, "c_min"))
	if cache > 0 && hasOwnMeminfo(proc) {
		cache = 0
	}
	return Memory{total, min(total, Field(info, "MemAvailable:")<<10+cache)}
}

// hasOwnMeminfo reports whether another file is mounted over meminfo. lxcfs does that to show a system container's
// memory, which does not include the host's ZFS cache.
func hasOwnMeminfo(proc string) bool {
	var dir, file unix.Stat_t
	return unix.Stat(proc, &dir) == nil && unix.Stat(filepath.Join(proc, "meminfo"), &file) == nil && dir.Dev != file.Dev
}

// DefaultReserve covers the page cache of the daemon, containerd and their children, and a burst of their heaps.
func (m Memory) DefaultReserve() int64 { return min(m.Total/8, max(m.Total/32, 128<<20), 512<<20) }

// Field returns the last number on the line that starts with key, in a file such as meminfo or memory.stat, or 0.
func Field(content, key string) int64 {
	_, rest, _ := strings.Cut("\n"+content, "\n"+key+" ")
	line, _, _ := strings.Cut(strings.ReplaceAll(rest, " kB", ""), "\n")
	return int64(number(line[strings.LastIndexByte(line, ' ')+1:], 0))
}

// Reserve limits the memory of all containers together, so that reserve bytes of the host stay available. 0 removes the
// limit. It does nothing if the parent has no memory controller, or has a limit that an administrator set.
func (t Tree) Reserve(ctx context.Context, reserve int64, proc string) error {
	protecting.Lock()
	defer protecting.Unlock()
	dir := filepath.Join(t.root, t.parent.Dir())
	limitFile, usageFile, total := "memory.max", "memory.current", ""
	if !exists(filepath.Join(dir, limitFile)) {
		dir = filepath.Join(t.root, "memory", t.parent.Dir())
		limitFile, usageFile, total = "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"
	}
	text := read(dir, limitFile)
	current := min(int64(number(text, unlimited)), unlimited)
	isForeign := current != unlimited && current%limitStep != limitMark
	if text == "" || t.parent == "/" || isForeign {
		return nil
	}
	stat := read(dir, "memory.stat")
	cache := Field(stat, total+"active_file") + Field(stat, total+"inactive_file") + Field(stat, "slab_reclaimable")
	used := max(0, int64(number(read(dir, usageFile), 0))-cache)
	next := nextLimit(current, used, HostMemory(proc), reserve)
	if next == current {
		return nil
	}
	if t.parent.IsSlice() {
		return t.units.set(ctx, []dbus.Property{property("MemoryMax", uint64(next))}, string(t.parent))
	}
	return os.WriteFile(filepath.Join(dir, limitFile), []byte(strconv.FormatInt(next, 10)), 0)
}

// nextLimit returns the limit of containers that use the given number of bytes besides their page cache. Lowering the
// limit leaves them half of the available memory, so it never kills a process.
func nextLimit(current, used int64, host Memory, reserve int64) int64 {
	if reserve == 0 || host.Total == 0 {
		return unlimited
	}
	next := max(used+host.Available-reserve, min(current, used+host.Available/2))
	if max(next-current, current-next) < max(limitStep, (current-used)/16) && current != unlimited {
		return current // each change is a call to systemd
	}
	return (next+limitStep-limitMark-1)/limitStep*limitStep + limitMark
}

// KilledByNode reports whether a container with an OOM kill stayed below its own memory limit.
func KilledByNode(root, outer string) bool {
	if events := read(filepath.Join(root, outer), "memory.events"); events != "" {
		return Field(events, "oom") == 0 // it counts only the limits of this cgroup and its descendants
	}
	dir := filepath.Join(root, "memory", outer)
	return number(read(dir, "memory.max_usage_in_bytes"), unlimited) < number(read(dir, "memory.limit_in_bytes"), 0)/8*7
}
