package dataimport

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/internal/volume/project"
)

// Survey summarizes the client's data for a volume.
type Survey struct {
	Bytes int64
	// stamp changes if a file is added, removed or written.
	stamp [sha256.Size]byte
}

// InUseError reports that a database or another program is running on the data.
type InUseError struct{ Evidence string }

func (e *InUseError) Error() string { return e.Evidence }

// Inspect checks that all files are readable, and that no program is running on them.
func Inspect(v project.Volume) (s Survey, _ error) {
	root, err := filepath.EvalSymlinks(v.Local)
	if err != nil {
		return s, err
	}
	if evidence := findProcess(root); evidence != "" {
		return s, &InUseError{evidence}
	}
	sum := sha256.New()
	err = filepath.Walk(root, func(at string, info fs.FileInfo, err error) error {
		below, _ := filepath.Rel(root, at) // "at" starts with root
		isExcluded := slices.Contains(v.Excluded, filepath.ToSlash(below))
		if isExcluded && info != nil && info.IsDir() {
			return filepath.SkipDir
		}
		if err != nil || isExcluded || !info.Mode().IsRegular() {
			return err
		}
		s.Bytes += info.Size()
		fmt.Fprintln(sum, below, info.Size(), info.ModTime().UnixNano())
		return checkFile(at, path.Join(v.Path, filepath.ToSlash(below)), info)
	})
	sum.Sum(s.stamp[:0])
	return s, err
}

func checkFile(at, name string, info fs.FileInfo) error {
	if isRunMarker(info) {
		return &InUseError{"a database has not removed its file " + project.Display(name)}
	}
	f, err := os.Open(at)
	if err != nil {
		return err
	}
	defer f.Close()
	if isLocked(f) {
		return &InUseError{"a process has locked " + project.Display(name)}
	}
	return nil
}

// isRunMarker reports whether a database has the file only while it runs, or after a crash. The locks of a database in
// Docker Desktop's virtual machine are not visible on the client, so SQLite's shared memory counts there too.
func isRunMarker(info fs.FileInfo) bool {
	name := info.Name()
	return name == "postmaster.pid" || name == "ibtmp1" || name == "mongod.lock" && info.Size() > 0 ||
		runtime.GOOS != "linux" && strings.HasSuffix(name, "-shm")
}

// pack writes the archive of a volume's data. It fails if the files differ from the survey afterwards.
func pack(w io.Writer, v project.Volume, before Survey) error {
	name := "."
	if v.IsFile {
		name = path.Base(v.Path)
	}
	if err := archive.PackPortableWithout(w, v.Local, name, true, v.Excluded); err != nil {
		return err
	}
	after, err := Inspect(v)
	if err == nil && after != before {
		return errors.New("a process changed the files during the copy: stop it, and deploy again")
	}
	return err
}

// packBlank writes an archive without data: the empty file of a volume for one file, or else the empty directories.
func packBlank(w io.Writer, v project.Volume) error {
	var headers []*tar.Header
	for _, dir := range append([]string{"."}, v.Directories...) {
		headers = append(headers, &tar.Header{Typeflag: tar.TypeDir, Name: dir + "/", Mode: int64(project.OpenMode)})
	}
	if v.IsFile {
		h := &tar.Header{Typeflag: tar.TypeReg, Name: path.Base(v.Path), Mode: 0o666}
		if h.Name == "acme.json" { // Traefik rejects any other mode
			h.Mode = 0o600
		}
		headers = append(headers, h)
	}
	out := tar.NewWriter(w)
	for _, h := range headers {
		if err := out.WriteHeader(h); err != nil {
			return err
		}
	}
	return out.Close()
}
