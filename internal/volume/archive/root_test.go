package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

func rootAt(t *testing.T, dir string) Root {
	t.Helper()
	f, err := os.Open(dir)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return Root{Dir: f}
}

func assertUnchanged(t *testing.T, dir, before string) {
	t.Helper()
	if now := listing(t, dir); now != before {
		t.Errorf("the directory changed from\n%s\nto\n%s", before, now)
	}
}

func TestPackAndUnpack(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	must(t, put(from, "a/sub/file", "content"), os.Link(from+"/a/sub/file", from+"/a/hard"), unix.Mkfifo(from+"/a/fifo", 0o640),
		os.Chmod(from+"/a/sub", 0o710), os.Symlink("/a", from+"/link"))
	var b bytes.Buffer
	must(t, rootAt(t, from).Pack(&b, "link", "b", true), rootAt(t, to).Unpack(t.Context(), &b, "/", UnpackOptions{Confine: "b"}))
	assertSame(t, to+"/b", from+"/a")
}

func TestConfinedUnpackRejectsOtherPaths(t *testing.T) {
	link := func(kind byte, name, to string) tar.Header {
		return tar.Header{Typeflag: kind, Name: name, Linkname: to}
	}
	for name, entries := range map[string][]tar.Header{
		"a sibling":                     {{Name: "other/file"}},
		"a sibling through dot-dot":     {{Name: "copy/../other/file"}},
		"a name with the same prefix":   {{Name: "copy2"}},
		"an absolute name":              {{Name: "/other/file"}},
		"top directory is a symlink":    {link(tar.TypeSymlink, "copy", "other"), {Name: "copy/file"}},
		"through a link":                {link(tar.TypeSymlink, "copy/l", "../other"), {Name: "copy/l/file"}},
		"a directory over a link":       {link(tar.TypeSymlink, "copy/l", "../other"), {Typeflag: tar.TypeDir, Name: "copy/l", Mode: 0o777}},
		"a hard link":                   {link(tar.TypeLink, "copy/h", "other/file")},
		"a hard link through a symlink": {link(tar.TypeSymlink, "copy/l", "../other"), link(tar.TypeLink, "copy/h", "copy/l/file")},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, put(dir, "other/file", "mine"))
			before := listing(t, dir+"/other")
			if err := rootAt(t, dir).Unpack(t.Context(), archiveOf(t, entries...), "/", UnpackOptions{Confine: "copy"}); err == nil {
				t.Error("Unpack succeeded, want an error")
			}
			assertUnchanged(t, dir+"/other", before)
			must(t, os.RemoveAll(dir+"/copy"))
			if err := UnpackPortable(t.Context(), archiveOf(t, entries...), dir, UnpackOptions{Confine: "copy"}); err == nil {
				t.Error("UnpackPortable did not reject it")
			}
			assertUnchanged(t, dir+"/other", before)
		})
	}
}

func TestUnpackFullPaths(t *testing.T) {
	for _, c := range []struct {
		dir, name string
		follow    bool
		// want is empty if the entry is rejected.
		want string
	}{
		{"/", "/run/secrets/key", false, "run/secrets/key"},
		{"/var", "/key", false, "var/key"},
		{"/var", "/../key", false, ""},
		{"/", "/var/run/secrets/key", true, "run/secrets/key"},
		{"/", "up/key", true, "key"},
		{"/", "/var/run/key", false, ""},
		{"/var", "run/key", true, ""},
	} {
		dir := t.TempDir()
		must(t, put(dir, "run/pid", ""), put(dir, "var/log", ""), os.Symlink("/run", dir+"/var/run"), os.Symlink("..", dir+"/up"))
		before := listing(t, dir)
		err := rootAt(t, dir).Unpack(t.Context(), archiveOf(t, tar.Header{Name: c.name}), c.dir, UnpackOptions{FollowLinks: c.follow})
		if (err == nil) != (c.want != "") {
			t.Errorf("%+v: error = %v", c, err)
		}
		if c.want == "" {
			assertUnchanged(t, dir, before)
		} else if _, err := os.Stat(filepath.Join(dir, c.want)); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestConfinedUnpackDropsSetuidAndDevices(t *testing.T) {
	dir := t.TempDir()
	in := archiveOf(t, tar.Header{Name: "sh", Mode: 0o6777}, tar.Header{Typeflag: tar.TypeBlock, Name: "disk", Mode: 0o666, Devmajor: 8})
	must(t, rootAt(t, dir).Unpack(t.Context(), in, "/", UnpackOptions{Confine: "."}))
	info, err := os.Stat(dir + "/sh")
	must(t, err)
	if _, err := os.Lstat(dir + "/disk"); info.Mode() != 0o777 || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("executable mode = %v, device Lstat = %v; want 0777 and no device", info.Mode(), err)
	}
}

func TestFailedUnpackKeepsOldFile(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	must(t, put(from, "file", strings.Repeat("new", 1e5)), put(to, "file", "old"))
	var b bytes.Buffer
	must(t, rootAt(t, from).Pack(&b, "file", "file", false))
	err := rootAt(t, to).Unpack(t.Context(), io.LimitReader(&b, 2e5), "/", UnpackOptions{})
	content, _ := os.ReadFile(to + "/file")
	if left, _ := os.ReadDir(to); !errors.Is(err, errTruncated) || string(content) != "old" || len(left) != 1 {
		t.Errorf("error = %v, file size = %d, directory = %v; want a truncation error and only the old file", err, len(content), left)
	}
}

// A container swaps a directory with a symlink to the node's files during copies in both directions
// (CVE-2018-15664).
func TestConcurrentRenamesCannotEscapeRoot(t *testing.T) {
	outside := t.TempDir()
	must(t, put(outside, "file", "the node's secret"))
	before := listing(t, outside)
	for _, target := range []string{outside, "../" + filepath.Base(outside)} {
		dir := t.TempDir()
		must(t, put(dir, "a/file", "harmless"), os.Symlink(target, dir+"/b"))
		var (
			wg   sync.WaitGroup
			done atomic.Bool
			read bytes.Buffer
		)
		wg.Go(func() {
			for !done.Load() {
				_ = unix.Renameat2(unix.AT_FDCWD, dir+"/a", unix.AT_FDCWD, dir+"/b", unix.RENAME_EXCHANGE)
			}
		})
		root := rootAt(t, dir)
		for i := range 100 { // errors are ignored, because the renames can make any call fail
			name := []string{"a", "b"}[i%2]
			_ = root.Pack(&read, name+"/file", "x", true)
			_ = root.Pack(&read, "/", ".", false)
			_ = root.Unpack(t.Context(), archiveOf(t, tar.Header{Name: "new"}), name, UnpackOptions{})
			_ = root.Unpack(t.Context(), archiveOf(t, tar.Header{Name: name + "/new", Mode: 0o644}), "/", UnpackOptions{})
		}
		done.Store(true)
		wg.Wait()
		if got := read.String(); strings.Contains(got, "secret") || !strings.Contains(got, "harmless") {
			t.Errorf("the wrong file was read via %s", target)
		}
		assertUnchanged(t, outside, before)
	}
}

func TestUnpackDoesNotFollowExistingSymlink(t *testing.T) {
	dir := t.TempDir()
	must(t, put(dir, "etc/passwd", "root"), os.Mkdir(dir+"/tmp", 0o777), os.Symlink("/etc", dir+"/tmp/conf"))
	before := listing(t, dir+"/etc")
	if err := rootAt(t, dir).Unpack(t.Context(), archiveOf(t, tar.Header{Name: "conf/passwd"}), "/tmp", UnpackOptions{}); err == nil {
		t.Error("Unpack succeeded, want an error")
	}
	assertUnchanged(t, dir+"/etc", before)
}

func TestReadFileOpensOnlyOrdinaryFiles(t *testing.T) {
	dir := t.TempDir()
	must(t, unix.Mkfifo(dir+"/fifo", 0o600), put(dir, "large", "12345"), put(dir, "small", "1234"))
	for path, want := range map[string]bool{
		dir + "/small": true, dir + "/large": false, dir + "/fifo": false, "/dev/zero": false, "/proc/version": false, "/proc/self/root" + dir + "/small": false,
	} {
		if _, err := rootAt(t, "/").ReadFile(path, 4); (err == nil) != want {
			t.Errorf("%s: %v", path, err)
		}
	}
}
