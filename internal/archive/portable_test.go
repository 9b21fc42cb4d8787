package archive

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"
)

// TestPortableRoundTrip copies a tree into a Root and back, as "muster cp" does on macOS and Windows.
func TestPortableRoundTrip(t *testing.T) {
	from, container, to, modified := t.TempDir(), t.TempDir(), t.TempDir(), time.Unix(1e9, 0)
	must(t, put(from, "a/sub/file", "content"), os.Chmod(from+"/a/sub/file", 0o751), os.Chtimes(from+"/a/sub/file", modified, modified),
		os.Symlink("sub/file", from+"/a/soft"), os.Symlink("a", from+"/link"), put(to, "sub/file", "old"))
	var in, out bytes.Buffer
	must(t, PackPortable(&in, from+"/link", "b", true), rootAt(t, container).Unpack(t.Context(), &in, "/", UnpackOptions{}),
		os.Link(container+"/b/sub/file", container+"/b/hard"),
		rootAt(t, container).Pack(&out, "b", ".", false), UnpackPortable(t.Context(), &out, to, UnpackOptions{Confine: ".", KeepOwners: true}))
	content, errRead := os.ReadFile(to + "/soft")
	file, errFile := os.Stat(to + "/soft")
	hard, errHard := os.Stat(to + "/hard")
	must(t, errRead, errFile, errHard)
	if string(content) != "content" || file.Mode() != 0o751 || !file.ModTime().Equal(modified) || !os.SameFile(file, hard) {
		t.Errorf("the copy is\n%s", listing(t, to))
	}
}

func TestPortableCopyFailsCleanly(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	must(t, put(from, "file", strings.Repeat("new", 1e5)), put(to, "file", "old"))
	if err := PackPortable(io.Discard, from+"/missing", "file", false); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing source: %v", err)
	}
	var b bytes.Buffer
	must(t, PackPortable(&b, from+"/file", "file", false))
	err := UnpackPortable(t.Context(), io.LimitReader(&b, 2e5), to, UnpackOptions{})
	content, _ := os.ReadFile(to + "/file")
	if left, _ := os.ReadDir(to); !errors.Is(err, errTruncated) || string(content) != "old" || len(left) != 1 {
		t.Errorf("%v; the file has %d bytes, the directory %v", err, len(content), left)
	}
}
