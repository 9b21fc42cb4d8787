package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// FuzzExtract checks that a symlink and a file with arbitrary names create nothing outside the
// directory.
func FuzzExtract(f *testing.F) {
	f.Add("up", "..", "up/file")
	f.Add("a", "b", "../file")
	f.Add("a", "b", "b")
	f.Fuzz(func(t *testing.T, link, target, file string) {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		uid, gid := os.Getuid(), os.Getgid()
		if errors.Join(
			w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: link, Linkname: target, Uid: uid, Gid: gid}),
			w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: file, Mode: 0o600, Uid: uid, Gid: gid}), w.Close()) != nil {
			return
		}
		outer := t.TempDir()
		dir := filepath.Join(outer, "dir")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		_ = Extract(t.Context(), &b, dir, "")
		if found, err := os.ReadDir(outer); err != nil || len(found) != 1 {
			t.Errorf("entries in the parent directory: %v, %v; want only the target", found, err)
		}
	})
}
