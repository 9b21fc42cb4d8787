package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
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

// unpackHeader unpacks an archive that has one entry without content.
func unpackHeader(t *testing.T, to string, h *tar.Header) error {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	must(t, w.WriteHeader(h), w.Close())
	return UnpackPortable(t.Context(), &b, to, UnpackOptions{Confine: ".", KeepOwners: true})
}

func TestPortableHardLinkKeepsOwner(t *testing.T) {
	to := t.TempDir()
	must(t, put(to, "secret", "content"))
	must(t, unpackHeader(t, to, &tar.Header{Typeflag: tar.TypeLink, Name: "link", Linkname: "secret", Uid: os.Getuid() + 1}))
	var stat syscall.Stat_t
	must(t, syscall.Stat(to+"/secret", &stat))
	if int(stat.Uid) != os.Getuid() {
		t.Errorf("the existing file now belongs to UID %d", stat.Uid)
	}
}

func TestPortableRejectedEntryCreatesNothing(t *testing.T) {
	for name, h := range map[string]*tar.Header{
		"path too long":            {Typeflag: tar.TypeDir, Name: strings.Repeat("a/", 3000) + "a"},
		"missing hard link target": {Typeflag: tar.TypeLink, Name: "link", Linkname: "a/b/missing"},
	} {
		to := t.TempDir()
		err := unpackHeader(t, to, h)
		if left, _ := os.ReadDir(to); err == nil || len(left) > 0 {
			t.Errorf("%s: error %v, directory %v; want an error and no files", name, err, left)
		}
	}
}
