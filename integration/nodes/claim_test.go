package nodes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
)

// fakeT is a T for use outside a test. It records errors and cleanups.
type fakeT struct {
	name    string
	errors  []string
	cleanup []func()
}

func (p *fakeT) Helper()                   {}
func (p *fakeT) Name() string              { return p.name }
func (p *fakeT) Logf(string, ...any)       {}
func (p *fakeT) Failed() bool              { return len(p.errors) > 0 }
func (p *fakeT) Cleanup(f func())          { p.cleanup = append(p.cleanup, f) }
func (p *fakeT) Errorf(f string, a ...any) { p.errors = append(p.errors, fmt.Sprintf(f, a...)) }
func (p *fakeT) Fatalf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }

// rackLeftovers lists the leftovers of the numbered rack on this host.
func rackLeftovers(t *testing.T, number int) []string {
	t.Helper()
	var found []string
	for _, pattern := range []string{
		fmt.Sprintf("/run/netns/mn%d-*", number),
		fmt.Sprintf("/tmp/mn%d-*", number),
		fmt.Sprintf("%s/%d", claims, number),
		fmt.Sprintf("/sys/fs/cgroup/*/mn%d", number),
	} {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, paths...)
	}
	return found
}

func idleConfig(number int, keep bool) Config {
	return Config{
		Nodes: 1, Number: number, Keep: keep,
		Command: func(*Node) []string { return []string{"busybox", "sleep", "1000"} },
		Ready:   func(n *Node) error { _, err := n.Process("busybox", "sleep"); return err },
	}
}

func TestRackLeavesNothing(t *testing.T) {
	if reason := missingPrerequisite(); reason != "" {
		needs.Missing(t, "%s", reason)
	}
	p := &fakeT{name: t.Name()}
	r := Build(p, Config{Nodes: 1, Command: idleConfig(0, false).Command, Ready: idleConfig(0, false).Ready})
	r.Start()
	number := r.claim.number
	if len(rackLeftovers(t, number)) < 4 {
		t.Fatalf("the rack has only the resources %q, want at least 4", rackLeftovers(t, number))
	}
	p.cleanup[0]()
	if found := rackLeftovers(t, number); len(found) > 0 || p.Failed() {
		t.Errorf("rack resources remain after cleanup: %q; errors: %q", found, p.errors)
	}
}

// TestKeptRack builds a rack that outlives its process, as the demo does, and then attaches to it,
// as the demo's teardown does.
func TestKeptRack(t *testing.T) {
	if reason := missingPrerequisite(); reason != "" {
		needs.Missing(t, "%s", reason)
	}
	const number = 251 // never taken by default
	r := Build(&fakeT{name: t.Name()}, idleConfig(number, true))
	r.Start()
	r.claim.release() // as when the process exits

	again, err := Attach(&fakeT{name: t.Name()}, idleConfig(number, true))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Attach(&fakeT{name: t.Name()}, idleConfig(number, true)); err == nil {
		t.Error("Attach succeeded while another process has the rack, want an error")
	}
	if _, err := again.Nodes[0].Process("busybox", "sleep"); err != nil {
		t.Errorf("find the node's process after Attach: %v", err)
	}
	if err := again.Close(); err != nil {
		t.Error(err)
	}
	if found := rackLeftovers(t, number); len(found) > 0 {
		t.Errorf("rack resources remain after cleanup: %q", found)
	}
	if _, err := Attach(&fakeT{name: t.Name()}, idleConfig(number, true)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Attach to a missing rack: %v, want os.ErrNotExist", err)
	}
}

// startInChildCgroup starts a process that belongs to a rack only through a child cgroup, like the rack's
// containers.
func startInChildCgroup(t *testing.T, r *Rack) {
	t.Helper()
	container := exec.Command("busybox", "sleep", "1000")
	if err := container.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = container.Process.Kill(); _ = container.Wait() })
	roots, err := cgroupRoots()
	if err != nil {
		t.Fatal(err)
	}
	for _, root := range roots { // some v1 cgroups accept no process until configured
		dir := filepath.Join(root, r.cgroup(), "n9", "task")
		err = errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(container.Process.Pid)), 0))
		if err == nil {
			return
		}
	}
	t.Fatal(err)
}

func TestAbandonedRackIsCleanedUp(t *testing.T) {
	if reason := missingPrerequisite(); reason != "" {
		needs.Missing(t, "%s", reason)
	}
	const number = 252
	dead := Build(&fakeT{name: t.Name()}, idleConfig(number, false))
	dead.Start()
	startInChildCgroup(t, dead)
	dead.claim.release() // as when the process dies

	p := &fakeT{name: t.Name()}
	r := Build(p, idleConfig(number, false))
	if dead.Nodes[0].Dir == r.Nodes[0].Dir {
		t.Error("the new rack reuses the directory of the dead rack")
	}
	if _, err := os.Stat(dead.Dir); !os.IsNotExist(err) {
		t.Errorf("stat the directory of the dead rack: %v, want it removed", err)
	}
	if left := r.Nodes[0].Leftovers(); strings.Contains(left.String(), "process") {
		t.Errorf("processes of the dead rack remain: %s", left)
	}
	p.cleanup[0]()
	if found := rackLeftovers(t, number); len(found) > 0 || p.Failed() {
		t.Errorf("rack resources remain after cleanup: %q; errors: %q", found, p.errors)
	}
}
