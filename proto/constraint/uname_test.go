package constraint

import "testing"

// TestUname checks that a constraint matches the architecture name that a node reports.
func TestUname(t *testing.T) {
	for arch, want := range map[string]string{"amd64": "x86_64", "arm64": "aarch64", "riscv64": "riscv64", "": ""} {
		if got := Uname(arch); got != want || !SameArchitecture(arch, got) {
			t.Errorf("%q: %q, want %q, the same architecture", arch, got, want)
		}
	}
}
