package restic

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	nodepb "github.com/muster/muster/proto/node/v1"
)

func (f *fixture) listFiles(id, name string, recursive bool) (lines []string) {
	f.t.Helper()
	r := &nodepb.ListBackupFilesRequest{Repository: f.repo, BackupId: id, Path: name, Recursive: recursive}
	f.must(ListFiles(f.t.Context(), WithFormer(f.Program), r, func(file *nodepb.BackupFile) error {
		lines = append(lines, fs.FileMode(file.GetMode()).String()[:1]+file.GetPath()+file.GetLinkTarget())
		return nil
	}))
	return lines
}

func (f *fixture) readFile(id, name string) ([]byte, error) {
	var out bytes.Buffer
	r := &nodepb.ReadBackupFileRequest{Repository: f.repo, BackupId: id, Path: name}
	err := ReadFile(f.t.Context(), WithFormer(f.Program), r, func(*nodepb.BackupFile) error { return nil }, &out)
	return out.Bytes(), err
}

func (f *fixture) expectLines(got []string, want ...string) {
	f.t.Helper()
	if !slices.Equal(got, want) {
		f.t.Errorf("got %q, want %q", got, want)
	}
}

// TestFilesOfABackup reads a repository of a replaced key, which covers the current one too.
func TestFilesOfABackup(t *testing.T) {
	const odd = "-a:b/*\"\\\n\x1b é"
	f := withRestic(t)
	f.sh(`cd "$DATA"; mkdir -- -a:b empty; mv -- rows "$1"; ln -s -- -a:b link; mkfifo fifo; echo >"./-a:b/$(printf '\377')"`, odd)
	id := f.mustBackup().GetId()
	f.repo.Former = []*nodepb.Repository_Former{{Path: f.repo.GetPath(), Password: f.repo.GetPassword()}}
	f.repo.Path = "cluster/next"

	f.expectLines(f.listFiles(id, "", false), "d/-a:b", "d/empty", "p/fifo", "L/link-a:b")
	f.expectLines(f.listFiles(id, "-a:b/", true), "-/"+odd, "-/-a:b/\uFFFD")
	f.expectLines(f.listFiles(id, "/empty", false))
	want, err := os.ReadFile(filepath.Join(f.data, odd))
	f.must(err)
	if got, err := f.readFile(id, odd); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
	}
	archive, err := f.readFile(id, "-a:b")
	f.must(err)
	f.expectLines(namesIn(archive), odd, "-a:b/\xff")
	for name, want := range map[string]string{
		"link": `symbolic link to "-a:b"`, "link/x": "has no file", "no/such": "has no file", "fifo": "is a pipe", "../config": `without ".."`,
	} {
		_, err := f.readFile(id, name)
		f.fails(err, want)
	}
	_, err = f.readFile(strings.Repeat("0", 64), odd)
	f.fails(err, "does not exist")
	f.sh(`truncate -s 1000 "$(find "$1" -type f -size +50k)"`, filepath.Join(f.repo.GetSpec().GetDestination(), "cluster/db/data"))
	_, err = f.readFile(id, odd)
	f.fails(err, "damaged")
}

func namesIn(archive []byte) (names []string) {
	for in := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := in.Next()
		if err != nil {
			return names
		}
		names = append(names, h.Name)
	}
}

// slowWriter blocks each write, like a pager.
type slowWriter time.Duration

func (w slowWriter) Write(p []byte) (int, error) {
	<-time.After(time.Duration(w))
	return len(p), nil
}

func TestSlowReaderIsNotAStall(t *testing.T) {
	f := withScript(t, `printf data`)
	f.stall = time.Second
	repo, err := f.repository(f.repo)
	f.must(err)
	f.must(snapshotTree{repo: repo}.Dump(t.Context(), "/rows", slowWriter(2*f.stall)))

	f.script(`printf data; exec sleep 1000`)
	if err := (snapshotTree{repo: repo}).Dump(t.Context(), "/rows", io.Discard); !errors.Is(err, errStalled) {
		t.Errorf("a silent process ended with %v", err)
	}
}

func FuzzDecodeEntries(f *testing.F) {
	f.Add(`{"nodes":[{"name":"a\\xff","mode":420,"size":1}]}`)
	f.Add(`{"paths":["/_data"]}` + "\n" + `{"path":"/a","mtime":"2026-01-02T03:04:05Z"}`)
	f.Fuzz(func(t *testing.T, output string) {
		check := func(file *nodepb.BackupFile) error {
			if !utf8.ValidString(file.GetPath()) || !strings.HasPrefix(file.GetPath(), "/") {
				t.Errorf("path %q", file.GetPath())
			}
			return nil
		}
		_ = decodeTree(strings.NewReader(output), "/dir", check)
		_ = decodeListing(strings.NewReader(output), "/dir", check)
	})
}
