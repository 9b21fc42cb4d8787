package confinement

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLimitsSwap(t *testing.T) {
	for name, tt := range map[string]struct {
		files string
		want  bool
	}{
		"systemd":                {"init.scope/memory.max init.scope/memory.swap.max", true},
		"OpenRC":                 {"openrc.sshd/memory.max openrc.sshd/memory.swap.max", true},
		"runit, without cgroups": {"cgroup.controllers swaps", true},
		"swap accounting is off": {"cgroup.controllers swaps openrc.sshd/memory.max", false},
		"kernel without swap":    {"cgroup.controllers", false},
		"no memory controller":   {"swaps", false},
	} {
		dir := t.TempDir()
		for file := range strings.FieldsSeq(tt.files) {
			file = filepath.Join(dir, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("cpu memory\n"), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		if got := limitsSwap(dir, dir); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
