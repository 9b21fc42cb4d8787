package configtree

import (
	"archive/tar"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

var own = Access{UID: -1, GID: -1, Mode: 0o640}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func packed(t testing.TB, path string) []byte {
	t.Helper()
	archive, err := Pack(path)
	must(t, err)
	return archive
}

// sample returns a directory with an entry of each kind.
func sample(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	must(t,
		os.MkdirAll(dir+"/sites/none", 0o700),
		os.WriteFile(dir+"/sites/"+strings.Repeat("ü", 100), []byte("listen 80;"), 0o600),
		os.WriteFile(dir+"/empty", nil, 0o644),
		os.WriteFile(dir+"/run.sh", []byte("#!/bin/sh"), 0o700|fs.ModeSetuid),
		os.Symlink("/nowhere/at/all", dir+"/link"),
	)
	return dir
}

func TestUnpackedTreePacksToTheSameBytes(t *testing.T) {
	from := sample(t)
	must(t, os.Chtimes(from+"/run.sh", time.Time{}, time.Unix(1e9, 0)))
	for _, root := range []string{".", "run.sh", "empty", "sites/none"} {
		archive, to := packed(t, filepath.Join(from, root)), t.TempDir()+"/copy"
		must(t, Unpack(archive, to, own), os.Symlink(to, to+".link"))
		if !bytes.Equal(packed(t, to+".link"), archive) {
			t.Errorf("%s: a copy with other times and permissions packs differently", root)
		}
		if err := Unpack(archive, to, own); !errors.Is(err, fs.ErrExist) {
			t.Errorf("%s: unpacking over the copy: %v", root, err)
		}
	}
}

func TestModes(t *testing.T) {
	to := t.TempDir() + "/copy"
	must(t, Unpack(packed(t, sample(t)), to, own))
	for name, want := range map[string]string{".": "drwxr-x---", "empty": "-rw-r-----", "run.sh": "-rwxr-x---", "link": "Lrwxrwxrwx"} {
		info, err := os.Lstat(filepath.Join(to, name))
		must(t, err)
		if got := info.Mode().String(); got != want {
			t.Errorf("%s has mode %s, want %s", name, got, want)
		}
	}
}

func TestPackErrors(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/huge", nil, 0o600), os.Truncate(dir+"/huge", 1<<32), syscall.Mkfifo(dir+"/pipe", 0o600))
	for name, want := range map[string]string{"huge": "larger than the config size limit of 1000 KiB", "pipe": "not a regular file", "missing": "no such file"} {
		if _, err := Pack(filepath.Join(dir, name)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}

func TestHostileArchivesWriteNothing(t *testing.T) {
	root := tar.Header{Typeflag: tar.TypeDir, Name: "."}
	link := tar.Header{Typeflag: tar.TypeSymlink, Name: "link", Linkname: ".."}
	for name, c := range map[string]struct {
		headers []tar.Header
		want    string
	}{
		"empty":                        {nil, "not a tar archive"},
		"no root":                      {[]tar.Header{{Name: "a"}}, "first entry"},
		"root is a link":               {[]tar.Header{{Typeflag: tar.TypeSymlink, Name: ".", Linkname: "/"}}, "first entry"},
		"parent is a file":             {[]tar.Header{{Name: "."}, {Name: "a"}}, "its parent"},
		"path traversal":               {[]tar.Header{root, {Name: "../a"}}, "relative path"},
		"absolute":                     {[]tar.Header{root, {Name: "/a"}}, "relative path"},
		"parent is a symlink":          {[]tar.Header{root, link, {Name: "link/a"}}, "its parent"},
		"directory replaces a symlink": {[]tar.Header{root, link, {Typeflag: tar.TypeDir, Name: "link"}}, "twice"},
		"empty link":                   {[]tar.Header{root, {Typeflag: tar.TypeSymlink, Name: "a"}}, "link target"},
		"hard link":                    {[]tar.Header{root, {Typeflag: tar.TypeLink, Name: "a", Linkname: "/etc/shadow"}}, "only regular files"},
		"device":                       {[]tar.Header{root, {Typeflag: tar.TypeBlock, Name: "a"}}, "only regular files"},
		"long name":                    {[]tar.Header{root, {Name: strings.Repeat("a", 256)}}, "a name to 255"},
		"size exceeds the archive":     {[]tar.Header{root, {Name: "a", Size: 1 << 50}}, "larger than the archive"},
		"truncated":                    {[]tar.Header{root, {Name: "a", Size: 1}}, "EOF"},
	} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		for _, h := range c.headers {
			must(t, w.WriteHeader(&h))
		}
		dir := t.TempDir()
		if err := Unpack(archive.Bytes(), dir+"/tree", own); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("%s: wrote %v", name, left)
		}
	}
}

// A node can unpack any archive that the managers accept, and no file escapes the target directory.
func FuzzParse(f *testing.F) {
	f.Add(packed(f, sample(f)))
	f.Fuzz(func(t *testing.T, archive []byte) {
		if _, err := Parse(archive); err != nil {
			return
		}
		dir := t.TempDir()
		must(t, Unpack(archive, dir+"/tree", own))
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("wrote %v", entries)
		}
	})
}
