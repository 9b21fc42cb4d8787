package confinement

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// TestHostFeatures checks how a task is configured or rejected on hosts whose features differ from the
// test host's.
func TestHostFeatures(t *testing.T) {
	limits := func(r *clusterpb.Resources) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) { s.Limits = r }
	}
	swap := func(s *specs.Spec) any {
		if s.Linux.Resources.Memory.Swap == nil {
			return nil
		}
		return *s.Linux.Resources.Memory.Swap
	}
	confined := Machine{AppArmor: true, DefaultAppArmor: "default"}
	profile := func(s *specs.Spec) any { return s.Process.ApparmorProfile }
	request := func(name string, privileged bool) func(*clusterpb.TaskSpec) {
		return func(s *clusterpb.TaskSpec) { pod.Main(s).Apparmor, pod.Main(s).Privileged = name, privileged }
	}
	tests := map[string]struct {
		machine Machine
		change  func(*clusterpb.TaskSpec)
		get     func(*specs.Spec) any
		want    any // expected value, or a substring of the error
	}{
		"reserved memory": {
			Machine{Unified: true},
			func(s *clusterpb.TaskSpec) { s.Reservations = &clusterpb.Resources{MemoryBytes: 32} },
			func(s *specs.Spec) any { return *s.Linux.Resources.Memory.Reservation }, int64(32),
		},
		"no swap":                          {Machine{Swap: true}, limits(&clusterpb.Resources{MemoryBytes: 64}), swap, int64(64)},
		"limited swap":                     {Machine{Swap: true}, limits(&clusterpb.Resources{MemoryBytes: 64, SwapBytes: 32}), swap, int64(96)},
		"unlimited swap":                   {Machine{Swap: true}, limits(&clusterpb.Resources{MemoryBytes: 64, SwapBytes: -1}), swap, int64(-1)},
		"host without swap accounting":     {Machine{}, limits(&clusterpb.Resources{MemoryBytes: 64}), swap, nil},
		"unsupported swap limit":           {Machine{}, limits(&clusterpb.Resources{MemoryBytes: 64, SwapBytes: 32}), swap, "swap limit, which this node's kernel does not support"},
		"swappiness on cgroup v2":          {Machine{Unified: true}, limits(&clusterpb.Resources{Swappiness: new(uint32(1))}), swap, "it uses cgroup v2"},
		"OOM killer disabled on cgroup v2": {Machine{Unified: true}, limits(&clusterpb.Resources{MemoryBytes: 64, OomKillDisable: true}), swap, "it uses cgroup v2"},
		"AppArmor": {
			Machine{AppArmor: true}, func(s *clusterpb.TaskSpec) { pod.Main(s).Apparmor = "web" }, func(s *specs.Spec) any { return s.Process.ApparmorProfile }, "web",
		},
		"default profile":                 {confined, request("", false), profile, "default"},
		"docker-default":                  {confined, request("docker-default", false), profile, "default"},
		"docker-default without AppArmor": {Machine{}, request("docker-default", false), profile, ""},
		"unconfined":                      {confined, request("unconfined", false), profile, ""},
		"privileged":                      {confined, request("", true), profile, ""},
		"privileged with a profile":       {confined, request("docker-default", true), profile, "default"},
		"no AppArmor":                     {Machine{}, func(s *clusterpb.TaskSpec) { pod.Main(s).Apparmor = "web" }, swap, "this node's kernel has no AppArmor"},
		"unsupported seccomp profile": {
			Machine{}, func(s *clusterpb.TaskSpec) { pod.Main(s).Seccomp = `{"defaultAction":"SCMP_ACT_ALLOW"}` }, swap, "this node's kernel does not support seccomp",
		},
		"unavailable capabilities": {
			Machine{Caps: []string{"CAP_CHOWN"}},
			func(s *clusterpb.TaskSpec) { pod.Main(s).CapAdd = []string{"CAP_SYS_TIME", "CAP_CHOWN", "CAP_BPF"} },
			swap, "requests CAP_BPF, CAP_SYS_TIME, which this node cannot grant: remove each such capability from --cap-add",
		},
		"all available capabilities": {
			Machine{Caps: []string{"CAP_CHOWN"}},
			func(s *clusterpb.TaskSpec) { pod.Main(s).CapAdd = []string{spec.AllCapabilities} },
			func(s *specs.Spec) any { return strings.Join(s.Process.Capabilities.Bounding, " ") }, "CAP_CHOWN",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			task := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{}}}
			tt.change(task)
			s := &specs.Spec{Process: &specs.Process{}, Linux: &specs.Linux{Resources: &specs.LinuxResources{}}}
			if err := Apply(t.Context(), s, task, tt.machine); err != nil {
				if want, _ := tt.want.(string); want == "" || !strings.Contains(err.Error(), want) || !errdefs.IsInvalidArgument(err) {
					t.Errorf("rejected by %v, want %v", err, tt.want)
				}
				return
			}
			if got := tt.get(s); got != tt.want {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}
