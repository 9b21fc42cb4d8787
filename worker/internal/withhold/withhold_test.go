package withhold

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// TestWrapperRestoresValues passes random values through the wrapper to a runc that prints its input.
func TestWrapperRestoresValues(t *testing.T) {
	dir, bundle := t.TempDir(), t.TempDir()
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(bundle, name), content, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("runc", []byte("#!/bin/sh\nif [ -d \"$2\" ]; then cat \"$2/config.json\"; else cat \"$2\"; fi\n"))
	t.Setenv("PATH", bundle+":"+os.Getenv("PATH"))
	p := &specs.Process{Args: []string{"app", "", "007"}, Env: []string{"MODE=open", "LONG=" + strings.Repeat("s3cret", 20000)}}
	random, alphabet := rand.New(rand.NewPCG(1, 1)), []rune("\\\"'`$&%/=\n\r\t s1é\u2028😀")
	for range 200 {
		value := []rune("s3cret")
		for range random.IntN(20) {
			value = append(value, alphabet[random.IntN(len(alphabet))])
		}
		p.Args, p.Env = append(p.Args, string(value)), append(p.Env, "KEY="+string(value))
	}
	s := &specs.Spec{Root: &specs.Root{Path: "rootfs"}, Process: p}
	want, _ := json.Marshal(s)
	if err := Apply(s, []string{"app", "MODE=open"}, dir); err != nil {
		t.Fatal(err)
	}
	stored, _ := json.Marshal(s)
	if strings.Contains(string(stored), "s3cret") || s.Root.Path == "rootfs" || p.Args[0] != "app" || p.Env[0] != "MODE=open" {
		t.Fatalf("containerd would store %.500s", stored)
	}
	write("config.json", stored)
	write("process", stored)
	program, err := Runtime(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	for flag, path := range map[string]string{"--bundle": bundle, "--process": filepath.Join(bundle, "process")} {
		if got, err := exec.Command(program, flag, path).CombinedOutput(); err != nil || string(got) != string(want) {
			t.Errorf("%s: runc read %.500s, %v", flag, got, err)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "process*")); len(left) > 0 {
		t.Errorf("leftover files: %v", left)
	}
}

func TestHidesCommand(t *testing.T) {
	for command, want := range map[string]bool{"root": false, "root s3cret": true} {
		s := &specs.Spec{Root: &specs.Root{Path: "rootfs"}, Process: &specs.Process{Args: []string{command, "s3cret"}}}
		before := HidesCommand(s)
		if err := Apply(s, []string{"root"}, t.TempDir()); err != nil || before || HidesCommand(s) != want {
			t.Errorf("%q: hidden before: %t, afterward: %t, error: %v", command, before, HidesCommand(s), err)
		}
	}
}
