package archive

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func put(dir, name, content string) error {
	at := filepath.Join(dir, name)
	return errors.Join(os.MkdirAll(filepath.Dir(at), 0o755), os.WriteFile(at, []byte(content), 0o644))
}

// listing describes everything that an archive must preserve in a directory. It does not use the
// code under test.
func listing(t *testing.T, dir string) string {
	t.Helper()
	var out strings.Builder
	must(t, filepath.WalkDir(dir, func(at string, d fs.DirEntry, err error) error {
		var s unix.Stat_t
		must(t, err, unix.Lstat(at, &s))
		target, _ := os.Readlink(at)
		fmt.Fprintf(&out, "%q %o %d:%d links=%d dev=%d %d %q", strings.TrimPrefix(at, dir), s.Mode, s.Uid, s.Gid, s.Nlink, s.Rdev, s.Mtim.Nano(), target)
		for _, name := range []string{"user.a", "user.empty", "trusted.b", "security.capability"} {
			value := make([]byte, 100)
			if n, err := unix.Lgetxattr(at, name, value); err == nil {
				fmt.Fprintf(&out, " %s=%q", name, value[:n])
			}
		}
		if d.Type().IsRegular() {
			content, err := os.ReadFile(at)
			must(t, err)
			fmt.Fprintf(&out, " %d %q", len(content), bytes.TrimRight(content, "\x00"))
		}
		return out.WriteByte('\n')
	}))
	return out.String()
}

func assertSame(t *testing.T, got, want string) {
	t.Helper()
	if got, want := listing(t, got), listing(t, want); got != want {
		t.Errorf("the copy is\n%s\nthe original\n%s", got, want)
	}
}

func writeArchive(t *testing.T, write func(io.Writer, string, time.Time) error, dir string, since time.Time) *bytes.Buffer {
	t.Helper()
	var b bytes.Buffer
	must(t, write(&b, dir, since))
	return &b
}

func TestRoundTripPreservesContentAndMetadata(t *testing.T) {
	needs.Root(t, "owners, devices and trusted attributes")
	needs.Programs(t, "tar")
	from, to := t.TempDir(), t.TempDir()
	at := func(name string) string { return filepath.Join(from, name) }
	capability := append([]byte{1, 0, 0, 2, 0, 4}, make([]byte, 14)...)
	must(t,
		put(from, "d/file", "content"), put(from, ".wh.no-whiteout", "x"), put(from, "odd\n\xff"+strings.Repeat("n", 200), ""),
		put(from, "sparse", "head"), os.Truncate(at("sparse"), 1<<20),
		os.Chown(at("d/file"), 3_000_000, 901), unix.Chmod(at("d/file"), 0o6750), os.Link(at("d/file"), at("hard")),
		unix.Setxattr(at("d/file"), "security.capability", capability, 0),
		unix.Setxattr(at("d"), "user.a", []byte("\x00\xff"), 0), unix.Setxattr(at("d"), "user.empty", nil, 0), unix.Chmod(at("d"), 0o1500),
		os.Symlink("/etc", at("soft")), os.Lchown(at("soft"), 7, 8), unix.Lsetxattr(at("soft"), "trusted.b", []byte("b"), 0),
		unix.Mkfifo(at("fifo"), 0o640), unix.Mknod(at("null"), unix.S_IFCHR|0o600, int(unix.Mkdev(1, 3))),
		os.Chown(from, 900, 900), os.Chmod(from, 0o710),
	)
	must(t, Extract(t.Context(), writeArchive(t, Write, from, time.Time{}), to, ""))
	assertSame(t, to, from)
	var sparse unix.Stat_t
	if must(t, unix.Stat(filepath.Join(to, "sparse"), &sparse)); sparse.Blocks*512 >= 1<<19 {
		t.Errorf("the sparse file takes %d blocks", sparse.Blocks)
	}

	// Archives are compatible with GNU tar in both directions.
	theirs, back := t.TempDir(), t.TempDir()
	unpack := exec.Command("tar", "-x", "--xattrs", "--xattrs-include=*", "-C", theirs)
	unpack.Stdin = writeArchive(t, Write, from, time.Time{})
	must(t, unpack.Run())
	packed, err := exec.Command("tar", "-c", "--sparse", "--xattrs", "-C", theirs, ".").Output()
	must(t, err, Extract(t.Context(), bytes.NewReader(packed), back, ""))
	assertSame(t, back, from)
}

func archiveOf(t *testing.T, entries ...tar.Header) *bytes.Buffer {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range entries {
		h.Uid, h.Gid, h.Mode = os.Geteuid(), os.Getegid(), h.Mode|0o777
		must(t, w.WriteHeader(&h))
	}
	must(t, w.Close())
	return &b
}

func TestHostileArchivesCannotEscape(t *testing.T) {
	soft := func(name, to string) tar.Header {
		return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to}
	}
	hard := func(name, to string) tar.Header { return tar.Header{Typeflag: tar.TypeLink, Name: name, Linkname: to} }
	stamped := func(s string) tar.Header { return tar.Header{Name: "x", PAXRecords: map[string]string{stampRecord: s}} }
	for name, tt := range map[string]struct {
		entries []tar.Header
		want    string // part of the error; empty for a harmless archive
	}{
		"dot-dot traversal":              {[]tar.Header{{Name: "a/../../outside/new"}}, "escapes the volume"},
		"an absolute name":               {[]tar.Header{{Name: "/proc/new"}}, "escapes the volume"},
		"a file through a link":          {[]tar.Header{soft("l", "../outside"), {Name: "l/new"}}, `"l" is not a directory`},
		"a directory over a link":        {[]tar.Header{soft("l", "../outside"), {Name: "l/"}}, `"l" is not a directory`},
		"a link over a directory":        {[]tar.Header{{Name: "d/"}, soft("d", "../outside"), {Name: "d/new"}}, "is a directory"},
		"a link as the root":             {[]tar.Header{soft(".", "outside"), {Name: "new"}}, "is a directory"},
		"a file over a link":             {[]tar.Header{soft("l", "../outside/secret"), {Name: "l"}}, ""},
		"a hard link to an outside file": {[]tar.Header{hard("h", "../outside/secret")}, "not in the archive"},
		"a hard link through a link":     {[]tar.Header{soft("l", "../outside"), hard("h", "l/secret")}, "not in the archive"},
		"a hard link to a link":          {[]tar.Header{soft("l", "../outside/secret"), hard("h", "l")}, ""},
		"a stamp that is a path":         {[]tar.Header{stamped("../outside/secret")}, "not in the archive"},
		"a stamp that is a link":         {[]tar.Header{stamped("link")}, "not in the archive"},
		"an unknown type":                {[]tar.Header{{Typeflag: 'Z', Name: "z"}}, "not supported"},
		"no entries":                     {nil, "an empty one"},
	} {
		t.Run(name, func(t *testing.T) {
			top := t.TempDir()
			dir, base, outside := filepath.Join(top, "in"), filepath.Join(top, "base"), filepath.Join(top, "outside")
			must(t, os.Mkdir(dir, 0o700), os.Mkdir(base, 0o700), put(outside, "secret", "s"), os.Symlink("../outside/secret", filepath.Join(base, "link")))
			before := listing(t, outside)
			if err := Extract(t.Context(), archiveOf(t, tt.entries...), dir, base); (err == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(err), tt.want) {
				t.Errorf("%v, want %q", err, tt.want)
			}
			if after := listing(t, outside); after != before {
				t.Errorf("files outside the target changed from\n%s\nto\n%s", before, after)
			}
		})
	}
}

func TestHugeSparseEntryCanBeCanceled(t *testing.T) {
	// Package tar does not write sparse-file PAX records, so write them under a placeholder prefix.
	disguised := archiveOf(t, tar.Header{Name: "hole", PAXRecords: map[string]string{
		"XXX.sparse.size": "1000000000000000000", "XXX.sparse.numblocks": "1", "XXX.sparse.map": "0,0",
	}})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Extract(ctx, strings.NewReader(strings.ReplaceAll(disguised.String(), "XXX", "GNU")), t.TempDir(), ""); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want it cancelled", err)
	}
}

// TestTruncatedArchivesAreRejected checks that truncated archives are rejected, even if they end between
// two entries.
func TestTruncatedArchivesAreRejected(t *testing.T) {
	from := t.TempDir()
	must(t, put(from, "a", "1"), put(from, "b", strings.Repeat("2", 1024)))
	intact := writeArchive(t, Write, from, time.Time{}).Bytes()
	for n := 0; n < len(intact); n += 256 {
		if Extract(t.Context(), bytes.NewReader(intact[:n]), t.TempDir(), "") == nil {
			t.Errorf("an archive truncated to %d of %d bytes was accepted", n, len(intact))
		}
	}
}

// nextClockTick returns a time that separates past from future changes on the file system's coarse clock. Past
// changes are before that time, and future changes are at or after it.
func nextClockTick(t *testing.T) time.Time {
	t.Helper()
	dir, now := t.TempDir(), time.Now()
	for {
		var s unix.Stat_t
		must(t, os.Chmod(dir, 0o700), unix.Stat(dir, &s))
		if at := time.Unix(s.Ctim.Unix()); at.After(now) {
			return at
		}
	}
}

func TestTwoPasses(t *testing.T) {
	from, base, to := t.TempDir(), t.TempDir(), t.TempDir()
	at := func(name string) string { return filepath.Join(from, name) }
	long := time.Unix(1, 0)
	must(t, put(from, "a/f", "unchanged a"), put(from, "b/f", "unchanged b"), os.Link(at("a/f"), at("hard")),
		put(from, "gone", "x"), put(from, "sly", "before"), os.Chtimes(at("sly"), long, long))
	since := nextClockTick(t)
	must(t, Extract(t.Context(), writeArchive(t, WriteBase, from, since), base, ""))

	// Move a directory to the former name of another directory, and change a file but keep its size and
	// modification time.
	must(t, os.Rename(at("a"), at("c")), os.Rename(at("b"), at("a")), os.Remove(at("gone")), put(from, "new", "new"),
		put(from, "sly", "after!"), os.Chtimes(at("sly"), long, long))
	if err := Extract(t.Context(), writeArchive(t, Write, from, since.Add(time.Hour)), t.TempDir(), t.TempDir()); !errors.Is(err, ErrNoBase) {
		t.Errorf("without a first pass: %v", err)
	}
	delta := writeArchive(t, Write, from, since)
	if strings.Contains(delta.String(), "unchanged") {
		t.Error("the second pass contains a file that is unchanged since the first")
	}
	must(t, Extract(t.Context(), delta, to, base), os.RemoveAll(base))
	assertSame(t, to, from)
}

// TestWalkDoesNotFollowSwappedInSymlink simulates a container that replaces a directory with a symlink
// during the walk.
func TestWalkDoesNotFollowSwappedInSymlink(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	must(t, put(dir, "d/own", ""), put(outside, "secret", ""))
	var seen []string
	must(t, walk(dir, func(e *entry) error {
		if seen = append(seen, e.name); e.name == "d" {
			must(t, os.Rename(filepath.Join(dir, "d"), filepath.Join(dir, "e")), os.Symlink(outside, filepath.Join(dir, "d")))
		}
		return nil
	}))
	if !slices.Equal(seen, []string{".", "d", "d/own"}) {
		t.Errorf("saw %q", seen)
	}
}

// BenchmarkSecondPass measures the work that a volume move does while tasks are stopped, excluding the network transfer
// and the disk flush. It uses 256 MiB in 2,048 files, and runs twice: after a first pass has copied all files, and
// without a first pass.
func BenchmarkSecondPass(b *testing.B) {
	from, base, since := b.TempDir(), b.TempDir(), time.Now().Add(time.Hour)
	for i := range 2048 {
		must(b, put(from, fmt.Sprintf("%d/%d", i%16, i), strings.Repeat("x", 128<<10)))
	}
	pass := func(write func(io.Writer, string, time.Time) error, since time.Time, to string) error {
		r, w := io.Pipe()
		defer r.Close()
		go func() { w.CloseWithError(write(w, from, since)) }()
		return Extract(b.Context(), r, to, base)
	}
	must(b, pass(WriteBase, since, base))
	for name, since := range map[string]time.Time{"delta": since, "full": {}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				must(b, pass(Write, since, b.TempDir()))
			}
		})
	}
}
