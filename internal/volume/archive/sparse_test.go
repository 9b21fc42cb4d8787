package archive

import (
	"archive/tar"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/needs"
)

// putSparse creates a file with four bytes of data at each offset.
func putSparse(t *testing.T, path string, size int64, offsets ...int64) {
	t.Helper()
	f, err := os.Create(path)
	must(t, err, f.Truncate(size))
	for _, offset := range offsets {
		_, err := f.WriteAt([]byte("data"), offset)
		must(t, err)
	}
	must(t, f.Close())
}

func allocated(t *testing.T, dir string) (total int64) {
	t.Helper()
	files, err := os.ReadDir(dir)
	must(t, err)
	for _, f := range files {
		var s unix.Stat_t
		must(t, unix.Stat(filepath.Join(dir, f.Name()), &s))
		total += s.Blocks * 512
	}
	return total
}

func TestHolesStayHoles(t *testing.T) {
	needs.Programs(t, "tar")
	const size = 1<<20 + 1
	from := t.TempDir()
	for name, offsets := range map[string][]int64{
		"empty": nil, "head": {0}, "tail": {size - 4}, "odd\n\xff" + strings.Repeat("n", 200): {5000, 70_000, 140_000, 210_000},
	} {
		putSparse(t, filepath.Join(from, name), size, offsets...)
	}
	must(t, os.Link(filepath.Join(from, "head"), filepath.Join(from, "link")), put(from, "plain", "x"))
	limit := allocated(t, from) + 16<<10
	written, base := writeArchive(t, Write, from, time.Time{}), writeArchive(t, WriteBase, from, time.Now().Add(time.Hour))
	if int64(max(written.Len(), base.Len())) > limit {
		t.Errorf("the archives have %d and %d bytes, want at most %d", written.Len(), base.Len(), limit)
	}
	ours, theirs, copied := t.TempDir(), t.TempDir(), t.TempDir()
	gnu := exec.Command("tar", "-xp", "-C", theirs)
	gnu.Stdin = bytes.NewReader(written.Bytes())
	must(t, gnu.Run(), Extract(t.Context(), bytes.NewReader(written.Bytes()), ours, ""))
	assertSame(t, ours, from)
	assertSame(t, theirs, from)
	dir, err := os.Open(copied)
	must(t, err, Root{Dir: dir}.Unpack(t.Context(), written, "/", UnpackOptions{}), dir.Close())
	for name, to := range map[string]string{"Extract": ours, "GNU tar": theirs, "Unpack": copied} {
		if got := allocated(t, to); got > limit {
			t.Errorf("%s allocates %d bytes, want at most %d", name, got, limit)
		}
	}
}

// TestFragmentedFileStaysReadable uses more extents than package tar accepts in a sparse map.
func TestFragmentedFileStaysReadable(t *testing.T) {
	const size, groups, stride = 1 << 62, maxExtents, 1 << 47
	extents := sparseMap(func(yield func(start, end int64) bool) {
		for i := range int64(4 * groups) {
			start := i/4*stride + i%4*8192
			yield(start, start+4096)
		}
	}, size)
	for i := range int64(groups) {
		if want := (extent{i * stride, i*stride + 7*4096}); extents[i] != want {
			t.Fatalf("extent %d is %v, want %v", i, extents[i], want)
		}
	}
	var b bytes.Buffer
	must(t, newWriter(&b).startSparse(tar.Header{Name: "f", Size: size}, 1, extents))
	if h, err := tar.NewReader(&b).Next(); err != nil || h.Name != "f" || h.Size != size {
		t.Errorf("read %+v, %v", h, err)
	}
}
