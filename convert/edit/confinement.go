package edit

import (
	"slices"
	"strings"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/device"
)

// security defines the flags for a container's privileges on its node.
func (e *Edits) security() {
	flags.Repeatable(scalarFlag(e, "cap-add", "", "add a Linux capability, or ALL", flags.Capability, func(s *Spec, v string) {
		exclude(&container(s).CapDrop, v)
		include(&container(s).CapAdd, v)
	}))
	flags.Repeatable(scalarFlag(e, "cap-drop", "", "drop a Linux capability, or ALL", flags.Capability, func(s *Spec, v string) {
		exclude(&container(s).CapAdd, v)
		include(&container(s).CapDrop, v)
	}))
	e.toggle("privileged", "", "give the container all capabilities and devices; equivalent to root on the node", func(s *Spec, on bool) { container(s).Privileged = on })
	flags.Repeatable(scalarFlag(e, "security-opt", "", "no-new-privileges, seccomp=FILE|unconfined|builtin, apparmor=PROFILE|unconfined, label=disable or systempaths=unconfined|confined", flags.SecurityOpt,
		func(s *Spec, option [2]string) { flags.SetSecurityOpt(container(s), option) }))
	const form = ": PATH[:PATH_IN_CONTAINER][:PERMISSIONS] with any of the permissions r, w and m, or the CDI name VENDOR/CLASS=NAME"
	listFlag(e, list{"device", "", "add a host device to the container" + form, "add or replace a device" + form, "remove a device by its path on the node"}, flags.Device,
		func(s *Spec, d *clusterpb.Device) {
			removeDevice(s, d.GetPath())
			container(s).Devices = append(container(s).Devices, d)
		}, removeDevice)
	const rule = `: "TYPE MAJOR:MINOR PERMISSIONS", such as "c 13:* r"`
	listFlag(e, list{"device-cgroup-rule", "", "device cgroup rule" + rule, "add a device cgroup rule" + rule, "remove a device cgroup rule"}, flags.Name,
		func(s *Spec, v string) { include(&container(s).DeviceRules, v) },
		func(s *Spec, v string) { exclude(&container(s).DeviceRules, v) })
	e.namespaces()
}

func removeDevice(s *Spec, path string) {
	c := container(s)
	c.Devices = slices.DeleteFunc(c.Devices, func(d *clusterpb.Device) bool { return d.GetPath() == path })
}

// setGPUs replaces the service's GPU requests for all vendors.
func setGPUs(s *Spec, want flags.GPURequest) {
	isGPU := func(kind string) bool { return strings.HasSuffix(kind, "/gpu") && !device.IsPath(kind) }
	c, r := container(s), reservations(s)
	c.Devices = slices.DeleteFunc(c.Devices, func(d *clusterpb.Device) bool { return isGPU(keyOf(d.GetPath())) })
	r.Generic = slices.DeleteFunc(r.Generic, func(g *clusterpb.GenericResource) bool { return isGPU(g.GetKind()) })
	for _, name := range want.Devices {
		c.Devices = append(c.Devices, &clusterpb.Device{Path: name})
	}
	if want.Count > 0 {
		r.Generic = append(r.Generic, &clusterpb.GenericResource{Kind: want.Kind, Amount: want.Count})
	}
}

// namespaces defines the flags for the namespaces that a task shares with its node.
func (e *Edits) namespaces() {
	const private = "private"
	e.setDefault(scalarFlag(e, "pid", "", "PID namespace to use: private or host", flags.Namespace,
		func(s *Spec, m clusterpb.NamespaceMode) { task(s).Pid = m }), private)
	e.setDefault(scalarFlag(e, "ipc", "", "IPC mode to use: private, none (no /dev/shm) or host", flags.IPC,
		func(s *Spec, m clusterpb.NamespaceMode) { task(s).Ipc = m }), private)
	e.setDefault(scalarFlag(e, "uts", "", "UTS namespace to use: private or host", flags.Namespace,
		func(s *Spec, m clusterpb.NamespaceMode) { task(s).Uts = m }), private)
	e.setDefault(scalarFlag(e, "cgroupns", "", "cgroup namespace to use: private or host", flags.Namespace,
		func(s *Spec, m clusterpb.NamespaceMode) { task(s).Cgroupns = m }), private)
	e.setDefault(scalarFlag(e, "userns", "", "user namespace to use: host, or auto for a range of unprivileged IDs unique to the task",
		flags.OneOf([]string{"host", "auto"}, map[string]bool{"host": false, "auto": true}), func(s *Spec, own bool) { task(s).Userns = own }), "host")
}

// kernel defines rarely needed flags: kernel settings and the sharing of contended resources.
func (e *Edits) kernel() {
	listFlag(e, list{"sysctl", "", "kernel parameter in the container", "add or replace a kernel parameter in the container", "remove a kernel parameter by its key"}, flags.Pair,
		func(s *Spec, kv [2]string) { put(&task(s).Sysctls, kv) },
		func(s *Spec, key string) { delete(task(s).Sysctls, key) })
	listFlag(e, list{"ulimit", "", "ulimit: NAME=SOFT[:HARD]", "add or replace a ulimit: NAME=SOFT[:HARD]", "remove a ulimit by its name"}, flags.Ulimit,
		func(s *Spec, u *clusterpb.Ulimit) {
			removeUlimit(s, u.GetName())
			container(s).Ulimits = append(container(s).Ulimits, u)
		}, removeUlimit)
	e.setDefault(scalarFlag(e, "shm-size", "", "size of /dev/shm", flags.Size, func(s *Spec, n int64) { task(s).ShmBytes = n }), "64m")
	e.memory()
	scalarFlag(e, "cpu-shares", "", "CPU shares (relative weight), from 2 to 262144; 0 means 1024", flags.Count, func(s *Spec, n uint32) { limits(s).CpuShares = n })
	scalarFlag(e, "cpuset-cpus", "", "CPUs in which to allow execution, such as 0-2,7", flags.Text, func(s *Spec, v string) { limits(s).CpusetCpus = v })
	scalarFlag(e, "cpuset-mems", "", "memory nodes in which to allow execution, such as 0,1", flags.Text, func(s *Spec, v string) { limits(s).CpusetMems = v })
	scalarFlag(e, "blkio-weight", "", "block I/O (relative weight), from 10 to 1000; 0 uses the node's setting", flags.Count, func(s *Spec, n uint32) { limits(s).BlkioWeight = n })
	rate := func(name, usage string, kind flags.Kind[flags.DeviceRate], field func(*clusterpb.BlockLimit) *uint64) {
		flags.Repeatable(scalarFlag(e, name, "", usage, kind, func(s *Spec, r flags.DeviceRate) { limitBlock(s, r, field) }))
	}
	rate("device-read-bps", "limit the read rate (bytes per second) from a device: PATH:RATE", flags.BytesPerSecond, func(b *clusterpb.BlockLimit) *uint64 { return &b.ReadBps })
	rate("device-write-bps", "limit the write rate (bytes per second) to a device: PATH:RATE", flags.BytesPerSecond, func(b *clusterpb.BlockLimit) *uint64 { return &b.WriteBps })
	rate("device-read-iops", "limit the read rate (I/O per second) from a device: PATH:COUNT", flags.CallsPerSecond, func(b *clusterpb.BlockLimit) *uint64 { return &b.ReadIops })
	rate("device-write-iops", "limit the write rate (I/O per second) to a device: PATH:COUNT", flags.CallsPerSecond, func(b *clusterpb.BlockLimit) *uint64 { return &b.WriteIops })
}

// memory defines the flags for swap and out-of-memory behavior.
func (e *Edits) memory() {
	scalarFlag(e, "memory-swap", "", "swap that a task may use in addition to --limit-memory; -1 is unlimited", flags.Swap, func(s *Spec, n int64) { limits(s).SwapBytes = n })
	scalarFlag(e, "memory-swappiness", "", "tune a task's memory swappiness, from 0 to 100; -1 uses the node's setting", flags.Int(-1, 100), func(s *Spec, n int64) {
		limits(s).Swappiness = nil
		if n >= 0 {
			limits(s).Swappiness = new(uint32(n))
		}
	})
	scalarFlag(e, "oom-score-adj", "", "adjust the OOM score of the process, from -1000 to 1000", flags.Int(-1000, 1000),
		func(s *Spec, n int64) { container(s).OomScoreAdj = int32(n) })
	e.toggle("oom-kill-disable", "", "disable the OOM killer; processes that exceed --limit-memory block instead", func(s *Spec, on bool) { limits(s).OomKillDisable = on })
}

// limitBlock sets one limit of a block device, and removes devices that have no limits.
func limitBlock(s *Spec, r flags.DeviceRate, field func(*clusterpb.BlockLimit) *uint64) {
	l := limits(s)
	i := slices.IndexFunc(l.Blocks, func(b *clusterpb.BlockLimit) bool { return b.GetPath() == r.Path })
	if i < 0 {
		i, l.Blocks = len(l.Blocks), append(l.Blocks, &clusterpb.BlockLimit{Path: r.Path})
	}
	*field(l.Blocks[i]) = r.Rate
	l.Blocks = slices.DeleteFunc(l.Blocks, func(b *clusterpb.BlockLimit) bool {
		return max(b.GetReadBps(), b.GetWriteBps(), b.GetReadIops(), b.GetWriteIops()) == 0
	})
}

func removeUlimit(s *Spec, name string) {
	c := container(s)
	c.Ulimits = slices.DeleteFunc(c.Ulimits, func(u *clusterpb.Ulimit) bool { return u.GetName() == name })
}
