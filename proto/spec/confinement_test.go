package spec

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// TestConfinement checks that a setting is rejected if it cannot be enforced on a container or would modify the
// task's node. The error names the value and the allowed values.
func TestConfinement(t *testing.T) {
	task := func(f func(*clusterpb.TaskSpec)) func(*clusterpb.ServiceSpec) {
		return func(s *clusterpb.ServiceSpec) { f(s.GetTask()) }
	}
	main := func(f func(*clusterpb.ContainerSpec)) func(*clusterpb.ServiceSpec) {
		return func(s *clusterpb.ServiceSpec) { f(pod.Main(s.GetTask())) }
	}
	limits := func(r *clusterpb.Resources) func(*clusterpb.ServiceSpec) {
		return func(s *clusterpb.ServiceSpec) { s.Task.Limits = r }
	}
	devices := func(list ...*clusterpb.Device) func(*clusterpb.ServiceSpec) {
		return main(func(c *clusterpb.ContainerSpec) { c.Devices = list })
	}
	filter := func(profile string) func(*clusterpb.ServiceSpec) {
		return main(func(c *clusterpb.ContainerSpec) { c.Seccomp = profile })
	}
	tests := map[string]struct {
		change func(*clusterpb.ServiceSpec)
		want   string // a part of the message, empty when valid
	}{
		"all host namespaces": {task(func(s *clusterpb.TaskSpec) {
			s.Pid, s.Ipc, s.Uts, s.Cgroupns = onHost, onHost, onHost, onHost
			s.Sysctls = map[string]string{"net.core.somaxconn": "1"}
		}), ""},
		"unmapped tmpfs owner": {task(func(s *clusterpb.TaskSpec) {
			s.Userns, pod.Main(s).Mounts = true, []*clusterpb.Mount{tmpfsAt("/a", 0, 0, "uid=70000")}
		}), "user or group 70000: use 0 to 65535"},
		"ipc none":               {task(func(s *clusterpb.TaskSpec) { s.Ipc = without }), ""},
		"pid none":               {task(func(s *clusterpb.TaskSpec) { s.Pid = without }), "pid none: use private or host"},
		"uts none":               {task(func(s *clusterpb.TaskSpec) { s.Uts = without }), "uts none: use private or host"},
		"cgroupns none":          {task(func(s *clusterpb.TaskSpec) { s.Cgroupns = without }), "cgroupns none: use private or host"},
		"hostname with uts host": {task(func(s *clusterpb.TaskSpec) { s.Uts, s.Hostname = onHost, "web" }), `hostname "web": cannot be set when uts is "host"`},
		"IPC sysctl with ipc host": {task(func(s *clusterpb.TaskSpec) {
			s.Ipc, s.Sysctls = onHost, map[string]string{"kernel.shmmax": "1"}
		}), `sysctl kernel.shmmax: cannot be set when ipc is "host": it would change the node's setting`},
		"shm size with ipc host":     {task(func(s *clusterpb.TaskSpec) { s.Ipc, s.ShmBytes = onHost, 1 }), `when ipc is "host": the task uses the node's /dev/shm`},
		"shm size with ipc none":     {task(func(s *clusterpb.TaskSpec) { s.Ipc, s.ShmBytes = without, 1 }), `when ipc is "none": the task has no /dev/shm`},
		"negative shm size":          {task(func(s *clusterpb.TaskSpec) { s.ShmBytes = -1 }), "shm size -1: use up to 1 PiB"},
		"an AppArmor profile":        {main(func(c *clusterpb.ContainerSpec) { c.Apparmor = "docker-default" }), ""},
		"invalid AppArmor profile":   {main(func(c *clusterpb.ContainerSpec) { c.Apparmor = "a b" }), `apparmor profile "a b": use a profile name, or unconfined`},
		"seccomp unconfined":         {filter(Unconfined), ""},
		"seccomp profile":            {filter(`{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["chmod"],"action":"SCMP_ACT_ERRNO"}]}`), ""},
		"seccomp profile as a path":  {filter("/etc/seccomp.json"), "seccomp profile: use unconfined, or JSON"},
		"empty seccomp profile":      {filter(`{}`), `seccomp profile: action "": use one of`},
		"seccomp notify action":      {filter(`{"defaultAction":"SCMP_ACT_NOTIFY"}`), `seccomp profile: action "SCMP_ACT_NOTIFY": use one of`},
		"seccomp rule without names": {filter(`{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"action":"SCMP_ACT_ERRNO"}]}`), "each syscalls entry must have either names"},
		"null seccomp rule":          {filter(`{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[null]}`), "each syscalls entry must have either names"},
		"both architectures and archMap": {
			filter(`{"defaultAction":"SCMP_ACT_ALLOW","architectures":["SCMP_ARCH_X86"],"archMap":[{"architecture":"SCMP_ARCH_X86"}]}`), "use one of them",
		},
		"devices":                   {devices(&clusterpb.Device{Path: "/dev/fuse"}, &clusterpb.Device{Path: "/dev/snd", Target: "/dev/audio", Permissions: "rw"}), ""},
		"relative device path":      {devices(&clusterpb.Device{Path: "dev/fuse"}), `device "dev/fuse": use a path in /dev`},
		"device path escapes /dev":  {devices(&clusterpb.Device{Path: "/dev/../etc"}), `device "/dev/../etc": use a path in /dev`},
		"all of /dev as a device":   {devices(&clusterpb.Device{Path: "/dev", Target: "/"}), `device "/dev": use a path in /dev`},
		"device target is the root": {devices(&clusterpb.Device{Path: "/dev/fuse", Target: "/"}), `device "/" in the container: use an absolute path`},
		"device outside /dev":       {devices(&clusterpb.Device{Path: "/proc"}), `device "/proc": use a path in /dev`},
		"invalid device permission": {devices(&clusterpb.Device{Path: "/dev/fuse", Permissions: "rwx"}), `permissions "rwx" of device /dev/fuse: use some of r, w and m`},
		"duplicate device target": {
			devices(&clusterpb.Device{Path: "/dev/fuse"}, &clusterpb.Device{Path: "/dev/kvm", Target: "/dev/fuse"}), "two devices are mapped to /dev/fuse in the container",
		},
		"device cgroup rules":                      {main(func(c *clusterpb.ContainerSpec) { c.DeviceRules = []string{"c 13:* r", "a *:* rwm"} }), ""},
		"device cgroup rule by name":               {main(func(c *clusterpb.ContainerSpec) { c.DeviceRules = []string{"c fuse r"} }), `device cgroup rule "c fuse r": use TYPE MAJOR:MINOR`},
		"no swap limit":                            {limits(&clusterpb.Resources{MemoryBytes: 1 << 30, SwapBytes: -1}), ""},
		"swap without a memory limit":              {limits(&clusterpb.Resources{SwapBytes: 1}), "swap limit: it needs a memory limit"},
		"swap below -1":                            {limits(&clusterpb.Resources{MemoryBytes: 1 << 30, SwapBytes: -2}), "swap limit -2 bytes: use up to 1 PiB, or -1 for no limit"},
		"OOM kill disabled without a memory limit": {limits(&clusterpb.Resources{OomKillDisable: true}), "oom kill disable: it needs a memory limit"},
		"swappiness too high":                      {limits(&clusterpb.Resources{Swappiness: new(uint32(101))}), "swappiness 101: use 0 to 100"},
		"CPU shares too low":                       {limits(&clusterpb.Resources{CpuShares: 1}), "cpu shares 1: use 2 to 262144, or 0 for 1024"},
		"blkio weight too low":                     {limits(&clusterpb.Resources{BlkioWeight: 9}), "blkio weight 9: use 10 to 1000"},
		"cpuset":                                   {limits(&clusterpb.Resources{CpusetCpus: "0-2,7", CpusetMems: "0"}), ""},
		"reversed cpuset range":                    {limits(&clusterpb.Resources{CpusetCpus: "2-0"}), `cpuset cpus "2-0": use a list such as 0-2,7`},
		"non-numeric cpuset mems":                  {limits(&clusterpb.Resources{CpusetMems: "all"}), `cpuset mems "all": use a list`},
		"block device limit":                       {limits(&clusterpb.Resources{Blocks: []*clusterpb.BlockLimit{{Path: "/dev/sda", ReadBps: 1}}}), ""},
		"duplicate block device limit":             {limits(&clusterpb.Resources{Blocks: []*clusterpb.BlockLimit{{Path: "/dev/sda"}, {Path: "/dev/sda"}}}), "device /dev/sda is limited twice"},
		"block device without a path":              {limits(&clusterpb.Resources{Blocks: []*clusterpb.BlockLimit{{Path: "sda"}}}), `device "sda": use a path in /dev`},
		"CPU shares as a reservation":              {func(s *clusterpb.ServiceSpec) { s.Task.Reservations = &clusterpb.Resources{CpuShares: 5} }, "they cannot be reserved"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := valid()
			tt.change(s)
			err := ValidateService(s)
			if tt.want == "" && err != nil {
				t.Errorf("unexpected error: %v", err)
			}
			if tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want) || !errdefs.IsInvalidArgument(err)) {
				t.Errorf("error %v, want one about %s", err, tt.want)
			}
		})
	}
}

func TestNumbers(t *testing.T) {
	for list, want := range map[string]int{"": 0, "0": 1, "0-2,7\n": 4, "1,1": 1, "0-8191": 8192, "0-8192": -1, "3-1": -1, "-1": -1, "1-": -1, "a": -1, ",": -1, strings.Repeat("0-9,", 99) + "1": -1} {
		got, ok := Numbers(list)
		if ok != (want >= 0) || ok && len(got) != want {
			t.Errorf("%.20q has %d numbers, %t, want %d", list, len(got), ok, want)
		}
	}
}

// TestConfinementDefaultsAreNormalized checks that an explicit default equals an omitted one.
func TestConfinementDefaultsAreNormalized(t *testing.T) {
	plain := func() *clusterpb.TaskSpec {
		return &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{
			Image: "web", Devices: []*clusterpb.Device{{Path: "/dev/fuse"}, {Path: "/dev/kvm"}}, DeviceRules: []string{"c 1:1 r", "c 1:2 r"},
		}}}
	}
	written := plain()
	written.Pid, written.Ipc, written.Uts, written.Cgroupns = private, private, private, private
	pod.Main(written).Devices = []*clusterpb.Device{{Path: "/dev/kvm", Permissions: "rwm"}, {Path: "/dev/fuse", Target: "/dev/fuse"}}
	pod.Main(written).DeviceRules = []string{"c 1:2 r", "c 1:1 r"}
	if !SameTask(plain(), written, nil, nil) {
		t.Error("spelling out the default confinement replaces all tasks")
	}
	other := plain()
	other.Pid = onHost
	if SameTask(plain(), other, nil, nil) {
		t.Error("SameTask = true although one task uses the host PID namespace")
	}
}
