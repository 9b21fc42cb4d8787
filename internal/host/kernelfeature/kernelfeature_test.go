package kernelfeature

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/opencontainers/runtime-spec/specs-go"
)

func names(m Missing) string {
	var list []string
	for _, c := range m {
		list = append(list, c.Name)
	}
	return strings.Join(list, " ")
}

func TestDetect(t *testing.T) {
	const all = "cpuset cpu io memory pids\n"
	for name, tt := range map[string]struct{ files, controllers, want string }{
		"complete":     {"cgroup.controllers a/cpu.weight a/cpu.max", all, ""},
		"no children":  {"cgroup.controllers", all, ""},
		"Raspberry Pi": {"cgroup.controllers", "cpuset cpu io pids\n", "memory"},
		"no quotas":    {"cgroup.controllers a/cpu.weight", all, "cpu-quota"},
		"delegated":    {"cgroup.controllers", "memory pids\n", "cpu cpu-quota cpuset io"},
		"v1":           {"cpu/cpu.shares cpuset/cpuset.cpus blkio/tasks pids/tasks", "", "memory cpu-quota"},
	} {
		cgroups := fstest.MapFS{}
		for file := range strings.FieldsSeq(tt.files) {
			cgroups[file] = &fstest.MapFile{Data: []byte(tt.controllers)}
		}
		if got := names(DetectIn(cgroups)); got != tt.want {
			t.Errorf("%s: missing %q, want %q", name, got, tt.want)
		}
	}
}

func TestDrop(t *testing.T) {
	const empty = `{"memory":{},"cpu":{}}`
	for limits, want := range map[string]string{
		`{}`:                             "",
		`{"memory":{"reservation":1}}`:   "memory",
		`{"cpu":{"quota":1,"period":1}}`: "cpu-quota",
		`{"cpu":{"shares":2,"cpus":"0","mems":"0"}}`:   "cpu cpuset",
		`{"pids":{"limit":1},"blockIO":{"weight":10}}`: "pids io",
	} {
		r := &specs.LinuxResources{Memory: &specs.LinuxMemory{}, CPU: &specs.LinuxCPU{}}
		if err := json.Unmarshal([]byte(limits), r); err != nil {
			t.Fatal(err)
		}
		got := names(Missing(controllers()).Drop(r))
		if left, _ := json.Marshal(r); got != want || string(left) != empty {
			t.Errorf("%s needs %q and leaves %s, want %q", limits, got, left, want)
		}
	}
}
