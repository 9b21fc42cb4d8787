package cgroup

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
)

const mib = 1 << 20

func TestNextLimit(t *testing.T) {
	ours := func(n int64) int64 { return n*mib + limitMark }
	for name, tt := range map[string]struct{ current, used, available, reserve, want int64 }{
		"first limit":                   {unlimited, 100, 540, 128, ours(512)},
		"an upgrade of a full host":     {unlimited, 768, 64, 128, ours(800)},
		"a leak does not raise it":      {ours(512), 510, 120, 128, ours(512)},
		"the host uses less":            {ours(512), 100, 700, 128, ours(672)},
		"the host uses more":            {ours(512), 100, 348, 128, ours(320)},
		"never below the current usage": {ours(512), 400, 32, 128, ours(416)},
		"a small change":                {ours(512), 100, 550, 128, ours(512)},
		"no reserve":                    {ours(512), 100, 540, 0, unlimited},
	} {
		if got := nextLimit(tt.current, tt.used*mib, Memory{Total: 1024 * mib, Available: tt.available * mib}, tt.reserve*mib); got != tt.want {
			t.Errorf("%s: got %d MiB, want %d", name, got/mib, tt.want/mib)
		}
	}
}

func TestReserve(t *testing.T) {
	usage, want := fmt.Sprintln(300*mib), fmt.Sprint(512*mib+limitMark)
	stat := fmt.Sprintf("inactive_file %d\nactive_file %[1]d\n", 100*mib)
	v1Stat := fmt.Sprintf("active_file 0\ntotal_inactive_file %d\ntotal_active_file %[1]d\n", 100*mib)
	for name, tt := range map[string]struct {
		parent           Parent
		dir, file, limit string
		files            map[string]string
		calls            []string
	}{
		"v2": {DefaultPath, "/muster", "memory.max", want, map[string]string{"/memory.max": "max", "/memory.current": usage, "/memory.stat": stat}, nil},
		"v1": {DefaultPath, "/memory/muster", "memory.limit_in_bytes", want, map[string]string{
			"/memory.limit_in_bytes": "9223372036854771712\n", "/memory.usage_in_bytes": usage, "/memory.stat": v1Stat,
		}, nil},
		"systemd": {
			DefaultSlice, "/muster.slice", "memory.max", "max",
			map[string]string{"/memory.max": "max", "/memory.current": usage, "/memory.stat": stat},
			[]string{"set muster.slice MemoryMax=" + want},
		},
		"an administrator's limit": {DefaultPath, "/muster", "memory.max", "268435456", map[string]string{"/memory.max": "268435456"}, nil},
		"no cgroup":                {DefaultSlice, "/muster.slice", "memory.max", "", nil, nil},
	} {
		root := t.TempDir()
		write(t, root+tt.dir, tt.files)
		systemd := &fakeSystemd{t: t, root: root}
		write(t, root, map[string]string{"/proc/meminfo": "MemTotal:  1048576 kB\nMemAvailable:  552960 kB\n"})
		err := Tree{root, tt.parent, systemd}.Reserve(t.Context(), 128*mib, root+"/proc")
		if got := read(root+tt.dir, tt.file); err != nil || got != tt.limit || !slices.Equal(systemd.calls, tt.calls) {
			t.Errorf("%s: limit %q, calls %q, %v; want %q, %q", name, got, systemd.calls, err, tt.limit, tt.calls)
		}
	}
}

func TestKilledByNode(t *testing.T) {
	root := t.TempDir()
	write(t, root, map[string]string{
		"/own/memory.events": "max 9\noom 1\noom_kill 1\n", "/node/memory.events": "max 9\noom 0\noom_kill 1\n",
		"/memory/own1/memory.max_usage_in_bytes": "990\n", "/memory/own1/memory.limit_in_bytes": "1000\n",
		"/memory/node1/memory.max_usage_in_bytes": "500\n", "/memory/node1/memory.limit_in_bytes": "1000\n",
	})
	for outer, want := range map[string]bool{"/own": false, "/node": true, "/own1": false, "/node1": true, "/missing": false} {
		if got := KilledByNode(root, outer); got != want {
			t.Errorf("%s: got %t", outer, got)
		}
	}
}

func TestContainerOf(t *testing.T) {
	for _, p := range []Parent{DefaultPath, DefaultSlice, "a-b.slice"} {
		const id = "t1.side-car"
		for path, want := range map[string]string{
			p.Path(id): id, p.Path(id) + "/own": id, p.Dir(): "", "/system.slice/x.service": "", "/muster/buildkit/x": "", "/muster.slice/build-x.scope": "",
		} {
			if got := p.ContainerOf(path); got != want {
				t.Errorf("%s in %s: got %q, want %q", path, p, got, want)
			}
		}
	}
}

func TestHostMemoryWithZFS(t *testing.T) {
	// A link to another file system stands for the mount of lxcfs.
	elsewhere, err := os.MkdirTemp("/dev/shm", "meminfo") //nolint:usetesting // t.TempDir has only one file system
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(elsewhere)
	for name, tt := range map[string]struct {
		lxcfs       bool
		cache, want int64
	}{
		"a host":              {false, 500, 600},
		"more than the total": {false, 6000, 2048},
		"a system container":  {true, 500, 100},
	} {
		proc := t.TempDir()
		meminfo, arc := proc+"/meminfo", proc+"/spl/kstat/zfs"
		errs := []error{os.MkdirAll(arc, 0o755), os.WriteFile(arc+"/arcstats", fmt.Appendf(nil, "c_min 4 0\nsize 4 %d\n", tt.cache*mib), 0o644)}
		if tt.lxcfs {
			errs = append(errs, os.Symlink(elsewhere+"/meminfo", meminfo))
		}
		if err := errors.Join(append(errs, os.WriteFile(meminfo, []byte("MemTotal: 2097152 kB\nMemAvailable: 102400 kB\n"), 0o644))...); err != nil {
			t.Fatal(err)
		}
		if got := HostMemory(proc); got != (Memory{Total: 2048 * mib, Available: tt.want * mib}) {
			t.Errorf("%s: %d of %d MiB are available, want %d", name, got.Available/mib, got.Total/mib, tt.want)
		}
	}
}
