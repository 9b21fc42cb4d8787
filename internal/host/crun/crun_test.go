package crun

import (
	"reflect"
	"testing"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

func TestRuntimeOfAContainer(t *testing.T) {
	full, old := Runtime{path: "/crun", mountSetattr: true}, Runtime{path: "/crun"}
	for name, c := range map[string]struct {
		prepares, starts Runtime
		custom           bool
		linux            specs.Linux
		option, want     string
	}{
		"default":                 {prepares: old, starts: old, want: "/crun"},
		"prepared for runc":       {starts: full},
		"prepared for crun":       {prepares: full},
		"custom":                  {prepares: full, starts: full, custom: true},
		"user namespace":          {prepares: full, starts: full, linux: specs.Linux{UIDMappings: make([]specs.LinuxIDMapping, 1)}},
		"missing bind source":     {prepares: full, starts: full, option: "rbind"},
		"read-only":               {prepares: full, starts: full, option: "rro", want: "/crun"},
		"read-only, an old build": {prepares: old, starts: old, option: "rro"},
	} {
		forged := map[string]string{adaptedAnnotation: "true"}
		s := &specs.Spec{Linux: &c.linux, Mounts: []specs.Mount{{Options: []string{c.option}}}, Annotations: forged}
		c.prepares.Adapt(s, c.custom)
		if got := c.starts.Binary(s); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSwapLimitOfScope(t *testing.T) {
	for name, c := range map[string]struct {
		cgroup, want string
		total        int64
	}{
		"no swap":   {cgroup: "a.slice:muster:a", total: 64, want: "0"},
		"some swap": {cgroup: "a.slice:muster:a", total: 80, want: "16"},
		"unlimited": {cgroup: "a.slice:muster:a", total: -1},
		"cgroupfs":  {cgroup: "/muster/a", total: 80},
	} {
		limits := &specs.LinuxResources{Memory: &specs.LinuxMemory{Limit: new(int64(64)), Swap: &c.total}}
		Runtime{path: "/crun"}.Adapt(&specs.Spec{Linux: &specs.Linux{CgroupsPath: c.cgroup, Resources: limits}}, false)
		if got, kept := limits.Unified["memory.swap.max"], limits.Memory.Swap != nil; got != c.want || kept != (c.want == "") {
			t.Errorf("%s: memory.swap.max is %q, want %q; the total is kept: %t", name, got, c.want, kept)
		}
	}
}

func TestRewriteOnlyAddsDenials(t *testing.T) {
	for capability, want := range map[string]map[string]int{
		"CAP_CHOWN":     {"read": 0, "clone3": 0, "keyctl": 1, "mount": 1, "clone": 7},
		"CAP_SYS_ADMIN": {"read": 0, "clone3": 0, "keyctl": 1, "mount": 0, "clone": 0},
	} {
		load := func() *specs.LinuxSeccomp {
			profile, err := seccomp.GetDefaultProfile(&specs.Spec{Process: &specs.Process{Capabilities: &specs.LinuxCapabilities{Bounding: []string{capability}}}})
			if err != nil {
				t.Fatal(err)
			}
			return profile
		}
		original, first, second := load().Syscalls, load(), load()
		denyExplicitly(first)
		denyExplicitly(second)
		if !reflect.DeepEqual(first, second) || !reflect.DeepEqual(first.Syscalls[:len(original)], original) {
			t.Errorf("%s: the rewrite is not deterministic, or changes a rule", capability)
		}
		denials := make(map[string]int)
		for _, rule := range first.Syscalls[len(original):] {
			if rule.Action != specs.ActErrno {
				t.Errorf("%s: added %+v", capability, rule)
			}
			for _, name := range rule.Names {
				denials[name]++
			}
		}
		for name, n := range want {
			if denials[name] != n {
				t.Errorf("%s: %d rules deny %s, want %d", capability, denials[name], name, n)
			}
		}
	}
}

func TestReword(t *testing.T) {
	for message, want := range map[string]string{
		"OCI runtime create failed: executable file `fly` not found in $PATH: No such file or directory": `exec: "fly": executable file not found in $PATH`,

		"executable file `/a`\nb` not found: No such file or directory":          "exec: \"/a`\\nb\": no such file or directory",
		"the path `/a` exists but it is not executable: Operation not permitted": `exec: "/a": permission denied`,
		"open `/etc/passwd/a`: Not a directory":                                  `exec: "/etc/passwd/a": not a directory`,
		"mount `/a` to `b`: Not a directory":                                     "mount `/a` to `b`: Not a directory",
	} {
		if got := Reword(message); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}
