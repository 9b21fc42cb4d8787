package cgroup

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// write creates files below root. A name that ends in a slash is a directory.
func write(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		dir, file := filepath.Split(root + name)
		err := os.MkdirAll(dir, 0o755)
		if err == nil && file != "" {
			err = os.WriteFile(dir+file, []byte(content), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestPath(t *testing.T) {
	for _, tt := range []struct {
		parent   Parent
		id, want string
	}{
		{DefaultPath, "t1.side-car", "/muster/t1.side-car"},
		{"/a.slice", "t1", "/a.slice/t1"},
		{DefaultSlice, "t1", "/muster.slice/muster-t1.slice/muster-t1.scope"},
		{DefaultSlice, "t1.side-car", "/muster.slice/muster-t1_side__car.slice/muster-t1_side__car.scope"},
		{DefaultSlice, "t1.slice", "/muster.slice/muster-t1_slice.slice/muster-t1_slice.scope"},
		{"a-b.slice", "t1.debug.s1", "/a.slice/a-b.slice/a-b-t1_debug_s1.slice/muster-t1_debug_s1.scope"},
	} {
		if got := tt.parent.Path(tt.id); got != tt.want {
			t.Errorf("%s in %s is at %s, want %s", tt.id, tt.parent, got, tt.want)
		}
		root := t.TempDir()
		write(t, root, map[string]string{tt.want + "/": ""})
		if got := tt.parent.IDs(root); !slices.Equal(got, []string{tt.id}) {
			t.Errorf("%s is listed as %q", tt.want, got)
		}
	}
}

func TestInvalidParents(t *testing.T) {
	for _, p := range []Parent{"", "muster", "-.slice", "a--b.slice", "a/b.slice", "a:b.slice", "a.scope"} {
		if err := p.Validate(); err == nil || !strings.Contains(err.Error(), "or a slice such as") {
			t.Errorf("%q: %v", p, err)
		}
	}
}

func TestContainersOfEarlierReleasesAreFound(t *testing.T) {
	root := t.TempDir()
	write(t, root, map[string]string{
		"/muster/old/": "", "/muster/buildkit/step/": "", DefaultSlice.Path("new") + "/": "",
		DefaultSlice.Outer("exited") + "/": "", "/muster.slice/build-step.scope/own/": "",
	})
	if got := DefaultSlice.IDs(root); !slices.Equal(got, []string{"new", "old"}) {
		t.Errorf("containers: %q", got)
	}
	got := []Parent{DefaultSlice.Locate(root, "old"), DefaultSlice.Locate(root, "new"), Parent("/own").Locate(root, "old")}
	if want := []Parent{DefaultPath, DefaultSlice, "/own"}; !slices.Equal(got, want) {
		t.Errorf("parents: %q, want %q", got, want)
	}
}

func TestPlace(t *testing.T) {
	place := func(p Parent, grace time.Duration) *specs.Spec {
		s := &specs.Spec{
			Annotations: map[string]string{"own": "kept", propertyPrefix + "OnFailure": "['reboot.target']"},
			Linux:       &specs.Linux{Resources: &specs.LinuxResources{Memory: &specs.LinuxMemory{Limit: new(int64(64)), Swap: new(int64(64))}}},
		}
		p.Place(s, "t1", Stop{syscall.SIGQUIT, grace})
		return s
	}
	if s := place(DefaultPath, 0); IsScope(s) || s.Linux.CgroupsPath != "/muster/t1" || s.Linux.Resources.Unified != nil {
		t.Errorf("with cgroupfs: %+v", s.Linux)
	}
	s := place(DefaultSlice, 3*time.Second)
	if !IsScope(s) || s.Linux.CgroupsPath != "muster-t1.slice:muster:t1" || s.Linux.Resources.Unified["memory.swap.max"] != "0" || s.Annotations["own"] != "kept" {
		t.Errorf("with systemd: %+v, %+v, %v", s.Linux, s.Linux.Resources, s.Annotations)
	}
	got := make(map[string]string)
	for key, value := range s.Annotations {
		if name, ok := strings.CutPrefix(key, propertyPrefix); ok {
			v, err := godbus.ParseVariant(value, godbus.Signature{}) // as runc does
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			got[name] = fmt.Sprint(v.Signature(), " ", v.Value())
		}
	}
	want := map[string]string{
		"Before": "as [muster.service]", "After": "as [network.target remote-fs.target]", "CollectMode": "s inactive-or-failed",
		"KillSignal": "i 3", "TimeoutStopUSec": "t 3000000", "TasksMax": fmt.Sprint("t ", uint64(math.MaxUint64)),
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("properties (-want +got):\n%s", d)
	}
	for grace, want := range map[time.Duration]string{0: "uint64 1", -time.Second: ""} {
		if got := place(DefaultSlice, grace).Annotations[propertyPrefix+"TimeoutStopUSec"]; got != want {
			t.Errorf("grace period %s: timeout %q, want %q", grace, got, want)
		}
	}
}

// fakeSystemd records calls, and applies them to the slices in a fake cgroup hierarchy, as systemd would.
type fakeSystemd struct {
	t     *testing.T
	root  string
	calls []string
}

func (f *fakeSystemd) start(_ context.Context, slice string) error {
	f.calls = append(f.calls, "start "+slice)
	return os.MkdirAll(f.root+Parent(slice).Dir(), 0o755)
}

func (f *fakeSystemd) set(_ context.Context, properties []dbus.Property, names ...string) error {
	call := "set " + strings.Join(names, " ")
	for _, p := range properties {
		call += fmt.Sprintf(" %s=%v", p.Name, p.Value.Value())
		if p.Name == "MemoryLow" {
			write(f.t, f.root, map[string]string{Parent(names[0]).Dir() + "/memory.low": fmt.Sprintln(p.Value.Value())})
		}
	}
	f.calls = append(f.calls, call)
	return nil
}

func (f *fakeSystemd) stop(_ context.Context, name string) error {
	f.calls = append(f.calls, "stop "+name)
	return os.RemoveAll(f.root + Parent(name).Dir())
}

// runContainers starts one container with default settings and two with reservations. It then removes the
// first container with a reservation. It returns the parent's memory.low before and after the removal, and
// the calls to systemd.
func runContainers(t *testing.T, parent Parent) (before, after uint64, calls []string) {
	t.Helper()
	ctx, root := t.Context(), t.TempDir()
	systemd := &fakeSystemd{t: t, root: root}
	tree := Tree{root: root, parent: parent, units: systemd}
	write(t, root, map[string]string{parent.Dir() + "/memory.low": "0\n"})
	for i, files := range []map[string]string{
		{"/memory.low": "0\n", "/cpu.weight": "100\n", "/io.weight": "default 100\n"},
		{"/memory.low": "4096\n", "/cpu.weight": "174\n", "/io.weight": "default 4950\n"},
		{"/memory.low": "8192\n", "/io.weight": "default 100\n", "/io.bfq.weight": "default 1000\n8:0 50\n"},
	} {
		id := fmt.Sprint("c", i)
		if err := tree.Create(ctx, id); err != nil {
			t.Fatal(err)
		}
		write(t, root+parent.Path(id), files)
		if err := tree.Propagate(ctx, id); err != nil {
			t.Fatal(err)
		}
	}
	before = memoryLow(root + parent.Dir())
	for range 2 {
		if err := tree.Remove(ctx, "c1", func() error { return os.RemoveAll(root + parent.Path("c1")) }); err != nil {
			t.Fatal(err)
		}
	}
	return before, memoryLow(root + parent.Dir()), systemd.calls
}

func TestAncestorsCarryReservationsAndWeights(t *testing.T) {
	for parent, want := range map[Parent][]string{
		DefaultPath: nil,
		DefaultSlice: {
			"start muster-c0.slice",
			"start muster-c1.slice",
			"set muster-c1.slice muster-c1.scope MemoryLow=4096 CPUWeight=174 IOWeight=4950 IODeviceWeight=[]",
			"set muster.slice MemoryLow=4096",
			"start muster-c2.slice",
			"set muster-c2.slice muster-c2.scope MemoryLow=8192 CPUWeight=100 IOWeight=10000 IODeviceWeight=[{/dev/block/8:0 50}]",
			"set muster.slice MemoryLow=12288",
			"stop muster-c1.slice",
			"set muster.slice MemoryLow=8192",
		},
	} {
		before, after, calls := runContainers(t, parent)
		if before != 12288 || after != 8192 {
			t.Errorf("%s protects %d bytes, then %d; want 12288, then 8192", parent, before, after)
		}
		if d := cmp.Diff(want, calls); d != "" {
			t.Errorf("%s: calls (-want +got):\n%s", parent, d)
		}
	}
}

func TestNextRunGetsNewCounters(t *testing.T) {
	root := t.TempDir()
	events := DefaultSlice.Outer("c") + "/memory.events"
	write(t, root, map[string]string{events: "oom_kill 1\n"})
	err := Tree{root: root, parent: DefaultSlice, units: &fakeSystemd{t: t, root: root}}.Create(t.Context(), "c")
	if err != nil || exists(root+events) || !exists(root+DefaultSlice.Outer("c")) {
		t.Errorf("the slice was not replaced: %v", err)
	}
}
