package volumes

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/core/mount"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/host/thread"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// open returns a store, and checks at the end of the test that nothing is mounted in its directory.
func open(t *testing.T) *Store {
	t.Helper()
	needs.Root(t, "mounts")
	dir := filepath.Join(t.TempDir(), "volumes")
	t.Cleanup(func() {
		mounts, err := os.ReadFile("/proc/self/mountinfo")
		if err != nil || strings.Contains(string(mounts), dir) {
			t.Errorf("still mounted, %v:\n%s", err, mounts)
		}
	})
	return New(dir)
}

func named(name string, options ...string) *clusterpb.VolumeMount {
	v := &clusterpb.VolumeMount{Volume: &clusterpb.VolumeSpec{Name: name}}
	if len(options) > 0 {
		v.Volume.Options = map[string]string{"type": options[0], "device": options[1], "o": options[2]}
	}
	return v
}

// acquireVolume acquires a volume for a task and returns its path.
func acquireVolume(t *testing.T, s *Store, taskID string, n int, m *clusterpb.VolumeMount) string {
	t.Helper()
	at, err := s.Volume(t.Context(), taskID, n, m)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func release(t *testing.T, s *Store, taskID string) {
	t.Helper()
	if err := s.Release(taskID, func(int) error { return errors.New("there is no image") }); err != nil {
		t.Error(err)
	}
}

func write(t *testing.T, dir, name, content string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return string(raw)
}

// TestVolumesOutliveTasks checks that a named volume persists for the next task, even across a
// daemon restart. An anonymous volume belongs to one task.
func TestVolumesOutliveTasks(t *testing.T) {
	s := open(t)
	first := acquireVolume(t, s, "t1", 0, named("data"))
	write(t, first, "x", "kept")
	own := acquireVolume(t, s, "t1", 1, named(""))
	write(t, own, "x", "gone")
	if again := acquireVolume(t, s, "t1", 1, named("")); again != own || read(t, again, "x") != "gone" {
		t.Errorf("the task's own volume moved from %s to %s", own, again)
	}
	release(t, s, "t1")
	release(t, s, "t1")
	s = New(s.dir)
	if got := read(t, acquireVolume(t, s, "t2", 0, named("data")), "x"); got != "kept" {
		t.Errorf("the next task reads %q", got)
	}
	if _, err := os.Stat(own); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the first task's own volume: %v", err)
	}
	if ids, err := s.Tasks(); err != nil || len(ids) != 1 || ids[0] != "t2" {
		t.Errorf("tasks %v, %v", ids, err)
	}
	_, err := s.Volume(t.Context(), "t3", 0, named("data", "tmpfs", "tmpfs", ""))
	if err == nil || !strings.Contains(err.Error(), "volume data: it already exists on this node with different options") {
		t.Errorf("other options: %v", err)
	}
}

// TestDevices checks that a volume's device stays mounted while a task uses it, and that the data on the device
// survives when a task releases the volume.
func TestDevices(t *testing.T) {
	s, device := open(t), t.TempDir()
	write(t, device, "x", "theirs")
	memory := named("fast", "tmpfs", "tmpfs", "size=1m,mode=0750")
	a, b := acquireVolume(t, s, "a", 0, memory), acquireVolume(t, s, "b", 0, memory)
	write(t, a, "x", "shared")
	if got := read(t, b, "x"); got != "shared" {
		t.Errorf("the other task reads %q", got)
	}
	release(t, s, "a")
	if got := read(t, b, "x"); got != "shared" {
		t.Errorf("after one task was released the other reads %q", got)
	}
	release(t, s, "b")
	if got := read(t, a, "x"); got != "" {
		t.Errorf("after all tasks were released the file contains %q", got)
	}
	for _, name := range []string{"", "host"} {
		at := acquireVolume(t, s, "c", 0, named(name, "none", device, "bind"))
		if got := read(t, at, "x"); got != "theirs" {
			t.Errorf("the file from the device contains %q", got)
		}
		release(t, s, "c")
		if got := read(t, device, "x"); got != "theirs" {
			t.Fatalf("the device contains %q after release of volume %q", got, name)
		}
	}
	_, err := s.Volume(t.Context(), "d", 0, named("none", "none", "/nope", "bind,password=hush"))
	if err == nil || err.Error() != "volume none: mount /nope of type none: no such file or directory" {
		t.Errorf("no such device: %v", err)
	}
	release(t, s, "d")
}

// TestSubpathStaysInsideVolume checks that a subpath stays inside its volume, regardless of symlinks.
func TestSubpathStaysInsideVolume(t *testing.T) {
	s, outside := open(t), t.TempDir()
	write(t, outside, "x", "outside")
	all := acquireVolume(t, s, "t1", 0, named("data"))
	for _, err := range []error{
		os.MkdirAll(filepath.Join(all, "a/b"), 0o755), os.Symlink(outside, filepath.Join(all, "out")), os.Symlink("a", filepath.Join(all, "in")),
		os.Symlink("/a/b", filepath.Join(all, "abs")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	write(t, filepath.Join(all, "a"), "x", "inside")
	for n, tt := range []struct{ subpath, want string }{{"a", "inside"}, {"in", "inside"}, {"abs/..", "inside"}, {"abs", ""}, {".", ""}} {
		m := named("data")
		m.Subpath = tt.subpath
		for range 2 {
			if got := read(t, acquireVolume(t, s, "t2", n, m), "x"); got != tt.want {
				t.Errorf("%s has %q, want %q", tt.subpath, got, tt.want)
			}
		}
	}
	file := named("data")
	file.Subpath = "a/x"
	if raw, err := os.ReadFile(acquireVolume(t, s, "t2", 9, file)); err != nil || string(raw) != "inside" {
		t.Errorf("a file: %q, %v", raw, err)
	}
	for _, subpath := range []string{"out", "out/x", "nope"} {
		m := named("data")
		m.Subpath = subpath
		if at, err := s.Volume(t.Context(), "t3", 0, m); err == nil || !strings.Contains(err.Error(), "volume data: subpath "+subpath+": no such file") {
			t.Errorf("%s is at %s, %v", subpath, at, err)
		}
	}
	for _, id := range []string{"t1", "t2", "t3"} {
		release(t, s, id)
	}
}

// TestImages checks that an image's layers are freed once no part of the image is mounted.
func TestImages(t *testing.T) {
	s, root := open(t), t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "a"), 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(root, "a"), "x", "model")
	calls := 0
	for range 2 {
		at, err := s.Image("t1", 3, "a", func() ([]mount.Mount, error) {
			calls++
			return []mount.Mount{{Type: "bind", Source: root, Options: []string{"rbind", "ro"}}}, nil
		})
		if err != nil || read(t, at, "x") != "model" {
			t.Fatalf("at %s, %v", at, err)
		}
	}
	var freed []int
	busy := errors.New("busy")
	if err := s.Release("t1", func(int) error { return busy }); !errors.Is(err, busy) {
		t.Errorf("release: %v", err)
	}
	err := s.Release("t1", func(n int) error { freed = append(freed, n); return nil })
	if err != nil || calls != 1 || len(freed) != 1 || freed[0] != 3 {
		t.Errorf("called %d times, freed %v, %v", calls, freed, err)
	}
}

func TestFill(t *testing.T) {
	s, image := open(t), t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(image, "sub"), 0o711), os.Symlink("/etc/x", filepath.Join(image, "link")), os.Chown(image, 33, 34), os.Chmod(image, 0o770|os.ModeSticky)); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(image, "sub"), "x", "new")
	at := acquireVolume(t, s, "t1", 0, named("data"))
	// Simulate an earlier copy that was interrupted.
	if err := errors.Join(os.Mkdir(filepath.Join(at, halfCopy), 0o700), os.WriteFile(filepath.Join(at, halfCopy, "torn"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := s.Fill(at, image); err != nil {
		t.Fatal(err)
	}
	var own unix.Stat_t
	if err := unix.Stat(at, &own); err != nil || own.Uid != 33 || own.Gid != 34 || own.Mode&0o7777 != 0o1770 {
		t.Errorf("owner %d:%d, mode %o, %v", own.Uid, own.Gid, own.Mode&0o7777, err)
	}
	if link, err := os.Readlink(filepath.Join(at, "link")); err != nil || link != "/etc/x" {
		t.Errorf("the symlink points to %s, %v", link, err)
	}
	entries, err := os.ReadDir(at)
	if err != nil || len(entries) != 2 {
		t.Errorf("there are %v, %v", entries, err)
	}
	write(t, filepath.Join(at, "sub"), "x", "mine")
	if err := s.Fill(at, image); err != nil || read(t, filepath.Join(at, "sub"), "x") != "mine" {
		t.Errorf("the volume was populated again: %v", err)
	}
	release(t, s, "t1")
}

// TestFillResumesInterruptedMove checks that a complete copy that was not yet moved into place is moved,
// and that files written meanwhile are kept.
func TestFillResumesInterruptedMove(t *testing.T) {
	dir := t.TempDir()
	completeDir := filepath.Join(dir, completeCopy)
	if err := os.Mkdir(completeDir, 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, completeDir, "a", "image")
	write(t, completeDir, "b", "image")
	write(t, dir, "a", "mine")
	if err := moveIntoPlace(dir, false); err != nil || read(t, dir, "a") != "mine" || read(t, dir, "b") != "image" {
		t.Errorf("a is %q, b %q, %v", read(t, dir, "a"), read(t, dir, "b"), err)
	}
	if _, err := os.Stat(completeDir); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

// TestFillIsConfined checks that a copy cannot escape the volume through a symlink created by
// another task.
func TestFillIsConfined(t *testing.T) {
	s, outside := open(t), t.TempDir()
	at := acquireVolume(t, s, "t1", 0, named("data"))
	if err := os.Symlink(outside, filepath.Join(at, "link")); err != nil {
		t.Fatal(err)
	}
	err := confined(at, t.TempDir(), s.dir, func(dir, _ string) error {
		return os.WriteFile(filepath.Join(dir, "link", "x"), nil, 0o600)
	})
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a file outside: %v", err)
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) != 0 {
		t.Errorf("files outside the volume: %v, %v", left, err)
	}
	release(t, s, "t1")
}

func TestDeviceOptions(t *testing.T) {
	lookup := func(host string) (string, error) {
		if host != "nas" && host != "10.0.0.9" && host != "fd00::9" {
			return "", errors.New("no such host " + host)
		}
		return map[string]string{"nas": "10.0.0.9"}[host] + strings.TrimPrefix(host, "nas"), nil
	}
	tests := map[string]struct{ kind, device, o, want string }{
		"a directory":               {"none", "/srv", "bind", "bind"},
		"a disk":                    {"ext4", "/dev/sdb1", "", ""},
		"a server by its name":      {"nfs", "nas:/x", "rw,nfsvers=4", "rw,nfsvers=4,addr=10.0.0.9"},
		"server by IP address":      {"nfs4", "[fd00::9]:/x", "", "addr=fd00::9"},
		"server in the addr option": {"nfs", ":/x", "addr=nas,rw", "rw,addr=10.0.0.9"},
		"CIFS share":                {"cifs", "//nas/share/x", "username=u", "username=u,addr=10.0.0.9"},
		"no server":                 {"nfs", ":/x", "rw", "no server specified"},
		"unresolvable server":       {"nfs", "nope:/x", "", "resolve the server of device nope:/x: no such host nope"},
	}
	for name, tt := range tests {
		m, err := device(map[string]string{"type": tt.kind, "device": tt.device, "o": tt.o}, lookup)
		if got := strings.Join(m.Options, ","); err == nil && got != tt.want || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %q, %v, want %q", name, got, err, tt.want)
		}
	}
}

// TestUnshareKeepsProcessMountNamespace checks that unsharing on other threads does not change the
// process's mount namespace.
func TestUnshareKeepsProcessMountNamespace(t *testing.T) {
	needs.Root(t, "mounts")
	before, err := os.Readlink("/proc/self/ns/mnt")
	for range 50 {
		err = errors.Join(err, thread.Disposable(func() error { return unix.Unshare(unix.CLONE_NEWNS) }))
	}
	if after, errAfter := os.Readlink("/proc/self/ns/mnt"); err != nil || errAfter != nil || after != before {
		t.Errorf("from %s to %s: %v, %v", before, after, err, errAfter)
	}
}

// TestVolumeReturnsOnCancel checks that Volume returns when its caller cancels.
func TestVolumeReturnsOnCancel(t *testing.T) {
	s := open(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Volume(ctx, "t1", 0, named("data", "tmpfs", "tmpfs", "")); err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	acquireVolume(t, s, "t2", 0, named("data", "tmpfs", "tmpfs", ""))
	release(t, s, "t1")
	release(t, s, "t2")
}

// TestOrders checks that a volume's user-defined spec applies when a service references it only by
// name, and that a removed volume is deleted once no task uses it.
func TestOrders(t *testing.T) {
	s, device := open(t), t.TempDir()
	write(t, device, "x", "theirs")
	requested := named("host", "none", device, "bind").GetVolume()
	if err := s.Order([]*clusterpb.Volume{{Spec: requested}}); err != nil {
		t.Fatal(err)
	}
	if got := read(t, acquireVolume(t, s, "a", 0, named("host")), "x"); got != "theirs" {
		t.Errorf("the file from the device contains %q", got)
	}
	write(t, acquireVolume(t, s, "a", 1, named("data")), "x", "kept")
	names := func() (all string) {
		list, err := s.Held()
		if err != nil {
			t.Error(err)
		}
		for _, v := range list {
			all += v.GetSpec().GetName() + " "
		}
		return all
	}
	select {
	case <-s.Changed():
	default:
		t.Error("new volumes did not signal a change")
	}
	goes := []*clusterpb.Volume{{Spec: requested, Removed: true}, {Spec: named("data").GetVolume(), Removed: true}, {Spec: named("nope").GetVolume(), Removed: true}}
	if err := s.Order(goes); err != nil || names() != "data host " {
		t.Errorf("volumes while a task uses them = %q, %v", names(), err)
	}
	release(t, s, "a")
	if err := s.Order(goes); err != nil || names() != "" {
		t.Errorf("volumes after release = %q, %v, want none", names(), err)
	}
	if got := read(t, device, "x"); got != "theirs" {
		t.Errorf("the device has %q", got)
	}
	if got := read(t, acquireVolume(t, s, "b", 0, named("data")), "x"); got != "" {
		t.Errorf("a new volume of that name has %q", got)
	}
	release(t, s, "b")
}
