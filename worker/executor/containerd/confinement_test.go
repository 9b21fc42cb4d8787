package containerd_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/cgroups/v3"
	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/worker/executor"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

const (
	onHost  = clusterpb.NamespaceMode_NAMESPACE_MODE_HOST
	without = clusterpb.NamespaceMode_NAMESPACE_MODE_NONE
)

// readProcSelf returns the target of a link, or the content of a file, in /proc/self.
func readProcSelf(t *testing.T, name string) string {
	t.Helper()
	if target, err := os.Readlink("/proc/self/" + name); err == nil {
		return target
	}
	raw, err := os.ReadFile("/proc/self/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// TestConfinement checks from inside a task which host resources it can see and modify.
func TestConfinement(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	var control unix.Stat_t // a device that containers get only on request
	if err := unix.Stat("/dev/loop-control", &control); err != nil {
		t.Skip(err)
	}
	numbers := fmt.Sprintf("%d:%d", unix.Major(control.Rdev), unix.Minor(control.Rdev))
	_, bound, _ := strings.Cut(readProcSelf(t, "status"), "CapBnd:\t")
	all, _, _ := strings.Cut(bound, "\n")
	const writes = "(: > %[1]s) 2>/dev/null && echo writes; (: < %[1]s) 2>/dev/null && echo reads"
	tests := map[string]struct {
		script string
		change func(*clusterpb.TaskSpec)
		want   string
	}{
		"privileged": {
			"grep -e CapEff -e Seccomp: /proc/self/status; grep -c -e ' /proc/' -e ' /sys/.* ro,' /proc/self/mounts; " + fmt.Sprintf(writes, "/dev/loop-control"),
			container(func(c *clusterpb.ContainerSpec) { c.Privileged = true }),
			"CapEff:\t" + all + "\nSeccomp:\t0\n0\nwrites\nreads\n",
		},
		"privileged with a dropped capability": {
			"grep -c CapEff:.*" + all + " /proc/self/status",
			container(func(c *clusterpb.ContainerSpec) { c.Privileged, c.CapDrop = true, []string{"CAP_SYS_ADMIN"} }), "0\n",
		},
		"read-only device": {
			fmt.Sprintf(writes, "/dev/own"),
			container(func(c *clusterpb.ContainerSpec) {
				c.Devices = []*clusterpb.Device{{Path: "/dev/loop-control", Target: "/dev/own", Permissions: "r"}}
			}), "reads\n",
		},
		"device cgroup rule": {
			"busybox mknod /own c " + strings.ReplaceAll(numbers, ":", " ") + "; " + fmt.Sprintf(writes, "/own"),
			container(func(c *clusterpb.ContainerSpec) { c.DeviceRules = []string{"c " + numbers + " w"} }), "writes\n",
		},
		"no devices": {"busybox mknod /own c " + strings.ReplaceAll(numbers, ":", " ") + "; " + fmt.Sprintf(writes, "/own"), nil, ""},
		"no new privileges": {
			"grep NoNewPrivs /proc/self/status", container(func(c *clusterpb.ContainerSpec) { c.NoNewPrivileges = true }), "NoNewPrivs:\t1\n",
		},
		"seccomp unconfined": {
			"grep Seccomp: /proc/self/status", container(func(c *clusterpb.ContainerSpec) { c.Seccomp = spec.Unconfined }), "Seccomp:\t0\n",
		},
		"custom seccomp profile": {
			"busybox mkdir /x 2>&1; unshare -U true && echo unshared",
			container(func(c *clusterpb.ContainerSpec) {
				c.Seccomp = `{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["mkdir","mkdirat"],"action":"SCMP_ACT_ERRNO"}]}`
			}), "mkdir: can't create directory '/x': Operation not permitted\nunshared\n",
		},
		"unmasked paths": {"grep -c ' /proc/' /proc/self/mounts", container(func(c *clusterpb.ContainerSpec) { c.OpenPaths = true }), "0\n"},
		"stdin open": {
			"test -p /dev/stdin && echo pipe; exec 3<&0; cat <&3 & sleep 0.2; kill $! && echo waited", container(func(c *clusterpb.ContainerSpec) { c.Stdin = true }), "pipe\nwaited\n",
		},
		"stdin closed":       {"cat; echo over", nil, "over\n"},
		"host PID namespace": {"readlink /proc/self/ns/pid", func(s *clusterpb.TaskSpec) { s.Pid = onHost }, readProcSelf(t, "ns/pid") + "\n"},
		"host UTS namespace": {
			"readlink /proc/self/ns/uts; hostname; cat /etc/hostname; echo $HOSTNAME", func(s *clusterpb.TaskSpec) { s.Uts = onHost },
			readProcSelf(t, "ns/uts") + strings.Repeat("\n"+host, 3) + "\n",
		},
		"host cgroup namespace": {"readlink /proc/self/ns/cgroup", func(s *clusterpb.TaskSpec) { s.Cgroupns = onHost }, readProcSelf(t, "ns/cgroup") + "\n"},
		"host IPC namespace": {
			"readlink /proc/self/ns/ipc; cat /dev/shm/" + filepath.Base(n.dir), func(s *clusterpb.TaskSpec) { s.Ipc = onHost }, readProcSelf(t, "ns/ipc") + "\nshared",
		},
		"no shared memory":          {"test -e /dev/shm || echo none", func(s *clusterpb.TaskSpec) { s.Ipc = without }, "none\n"},
		"custom shared memory size": {"mount | grep -c '/dev/shm .*size=131072k'", func(s *clusterpb.TaskSpec) { s.ShmBytes = 128 << 20 }, "1\n"},
	}
	shared := filepath.Join("/dev/shm", filepath.Base(n.dir))
	if err := os.WriteFile(shared, []byte("shared"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(shared) })
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			one := task(box, tt.script)
			if tt.change != nil {
				tt.change(one.GetSpec())
			}
			if got := n.output(t, one); got != tt.want {
				t.Errorf("printed %q, want %q", got, tt.want)
			}
		})
	}
}

// TestResourceLimitsReachCgroup checks the resource limits that tasks read from their cgroups.
func TestResourceLimitsReachCgroup(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	var disk unix.Stat_t
	if err := unix.Stat("/dev/loop0", &disk); err != nil {
		t.Skip(err)
	}
	numbers := fmt.Sprintf("%d:%d", unix.Major(disk.Rdev), unix.Minor(disk.Rdev))
	// Each case has the requested limits and the expected file and value for each cgroup version.
	tests := map[string]struct {
		limits    *clusterpb.Resources
		v1, want1 string
		v2, want2 string
	}{
		"cores":               {&clusterpb.Resources{CpusetCpus: "0"}, "cpuset/cpuset.cpus", "0", "cpuset.cpus", "0"},
		"memory nodes":        {&clusterpb.Resources{CpusetMems: "0"}, "cpuset/cpuset.mems", "0", "cpuset.mems", "0"},
		"CPU shares":          {&clusterpb.Resources{CpuShares: 512}, "cpu/cpu.shares", "512", "cpu.weight", "59"},
		"no swap":             {&clusterpb.Resources{MemoryBytes: 64 << 20}, "memory/memory.memsw.limit_in_bytes", "67108864", "memory.swap.max", "0"},
		"swap":                {&clusterpb.Resources{MemoryBytes: 64 << 20, SwapBytes: 32 << 20}, "memory/memory.memsw.limit_in_bytes", "100663296", "memory.swap.max", "33554432"},
		"swappiness":          {&clusterpb.Resources{Swappiness: new(uint32(7))}, "memory/memory.swappiness", "7", "", "it uses cgroup v2"},
		"OOM killer disabled": {&clusterpb.Resources{MemoryBytes: 64 << 20, OomKillDisable: true}, "memory/memory.oom_control", "oom_kill_disable 1", "", "it uses cgroup v2"},
		"disk read rate":      {block(&clusterpb.BlockLimit{ReadBps: 1 << 20}), "blkio/blkio.throttle.read_bps_device", numbers + " 1048576", "io.max", numbers + " rbps=1048576"},
		"disk write IOPS":     {block(&clusterpb.BlockLimit{WriteIops: 9}), "blkio/blkio.throttle.write_iops_device", numbers + " 9", "io.max", numbers + " rbps=max wbps=max riops=max wiops=9"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			file, want := tt.v1, tt.want1
			if cgroups.Mode() == cgroups.Unified {
				file, want = tt.v2, tt.want2
			}
			one := task(box, "cat /sys/fs/cgroup/"+file, func(s *clusterpb.TaskSpec) { s.Limits = tt.limits })
			if file == "" {
				if err := n.Prepare(t.Context(), executor.Request{Task: one}, func(string) {}); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("Prepare = %v, want %q", err, want)
				}
				return
			}
			if got := n.output(t, one); !strings.HasPrefix(got, want) {
				t.Errorf("%s holds %q, want %q", file, got, want)
			}
		})
	}
}

func block(l *clusterpb.BlockLimit) *clusterpb.Resources {
	l.Path = "/dev/loop0"
	return &clusterpb.Resources{Blocks: []*clusterpb.BlockLimit{l}}
}

// TestMissingNodeResourceRejectsTask checks that a task is rejected if it requests a resource that is missing on its
// node. The error must give the reason.
func TestMissingNodeResourceRejectsTask(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	device := func(path string) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) { pod.Main(s).Devices = []*clusterpb.Device{{Path: path}} }
	}
	limit := func(r *clusterpb.Resources) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) { s.Limits = r }
	}
	tests := map[string]struct {
		change func(*clusterpb.TaskSpec)
		want   string
	}{
		"missing device":         {device("/dev/none"), "this node has no device /dev/none"},
		"regular file as device": {device("/etc/passwd"), "/etc/passwd on this node is not a device"},
		"cores":                  {limit(&clusterpb.Resources{CpusetCpus: "0,8000"}), "the container is pinned to CPUs 0,8000, but this node has 0"},
		"memory nodes":           {limit(&clusterpb.Resources{CpusetMems: "900"}), "the container is pinned to memory nodes 900, but this node has 0"},
		"not a block device":     {limit(&clusterpb.Resources{Blocks: []*clusterpb.BlockLimit{{Path: "/dev/null", ReadBps: 1}}}), "/dev/null on this node is not a block device"},
	}
	if raw, _ := os.ReadFile("/sys/module/apparmor/parameters/enabled"); !strings.HasPrefix(string(raw), "Y") {
		tests["AppArmor"] = struct {
			change func(*clusterpb.TaskSpec)
			want   string
		}{func(s *clusterpb.TaskSpec) { pod.Main(s).Apparmor = "web" }, "the AppArmor profile web, and this node's kernel has no AppArmor"}
	}
	n.output(t, task(box, "true")) // the node itself is healthy
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := n.Prepare(t.Context(), executor.Request{Task: task(box, "true", tt.change)}, func(string) {})
			if err == nil || !strings.Contains(err.Error(), tt.want) || !errdefs.IsInvalidArgument(err) {
				t.Errorf("Prepare = %v, want %q", err, tt.want)
			}
		})
	}
}

// TestHostPIDLeftoversExitWithTask checks that the leftover processes of a task in the host PID namespace
// exit with the task.
func TestHostPIDLeftoversExitWithTask(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	one := task(box, "sleep 1000 & echo up; exec sleep 1000", func(s *clusterpb.TaskSpec) { s.Pid = onHost })
	n.run(t, one)
	n.awaitLine(t, one.GetId(), "up\n")
	if err := n.Kill(t.Context(), one.GetId()); err != nil {
		t.Fatal(err)
	}
	if exit := n.wait(t, one.GetId()); exit.Code != 137 {
		t.Errorf("exit = %+v, want 137", exit)
	}
	if err := n.Release(t.Context(), one.GetId()); err != nil { // test cleanup checks that the cgroup is gone
		t.Error(err)
	}
}
