package configtree

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/file"
)

// ErrTooLarge is returned by Pack if the tree exceeds the size limit of a config.
var ErrTooLarge = fmt.Errorf("larger than the config size limit of %d KiB", file.MaxSize(file.Config)>>10)

// Pack returns the tree of the directory or regular file at path. If path is a symbolic link, it is followed.
// Links below path are kept as links, as in a bind mount. Sockets, pipes and devices are an error.
func Pack(path string) ([]byte, error) {
	root, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, err
	}
	var out limitedBuffer
	w := tar.NewWriter(&out)
	// WalkDir visits the files in lexical order, so the archive is deterministic.
	err = filepath.WalkDir(root, func(at string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(root, at)
		if err != nil {
			return err
		}
		return packEntry(w, at, filepath.ToSlash(name), d.Type())
	})
	if err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.buffer.Bytes(), nil
}

func packEntry(w *tar.Writer, at, name string, kind fs.FileMode) error {
	switch {
	case kind.IsDir():
		return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o755})
	case kind.IsRegular():
		return packFile(w, at, name)
	case kind == fs.ModeSymlink:
		target, err := os.Readlink(at)
		if err != nil {
			return err
		}
		return w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: filepath.ToSlash(target), Mode: 0o777})
	}
	return fmt.Errorf("%s is not a regular file, a directory or a symbolic link", text.Quote(at))
}

func packFile(w *tar.Writer, at, name string) error {
	f, err := os.Open(at)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	header := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: info.Size(), Mode: 0o644}
	if info.Mode()&0o100 != 0 || runtime.GOOS == "windows" && isScript(f) {
		header.Mode = 0o755
	}
	if err := w.WriteHeader(header); err != nil {
		return err
	}
	n, err := io.Copy(w, io.LimitReader(f, header.Size))
	if err == nil && n < header.Size {
		return fmt.Errorf("%s changed while it was read", text.Quote(at))
	}
	return err
}

// isScript reports whether a file starts with "#!". It identifies executables on Windows, which has no execute bit.
func isScript(f *os.File) bool {
	var start [2]byte
	n, _ := f.ReadAt(start[:], 0) // a read error is reported later, when the content is copied
	return string(start[:n]) == "#!"
}

// limitedBuffer is a buffer limited to the maximum size of a config.
type limitedBuffer struct{ buffer bytes.Buffer }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.buffer.Len()+len(p) > file.MaxSize(file.Config) {
		return 0, ErrTooLarge
	}
	return b.buffer.Write(p)
}
