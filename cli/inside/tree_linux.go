package inside

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/muster/muster/internal/volume/archive"
)

type localTree struct{}

// with calls f with the local root directory and the absolute path.
func (localTree) with(path string, f func(root archive.Root, abs string) error) error {
	abs := path
	if !filepath.IsAbs(path) {
		dir, err := os.Getwd()
		if err != nil {
			return err
		}
		abs = dir + "/" + path // not cleaned: "link/" and "link" are different files
	}
	dir, err := os.Open("/")
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := f(archive.Root{Dir: dir}, abs); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func (l localTree) stat(_ context.Context, path string, follow bool) (mode fs.FileMode, err error) {
	err = l.with(path, func(root archive.Root, abs string) error {
		info, err := root.Stat(abs, follow)
		if err == nil {
			mode = info.Mode()
		}
		return err
	})
	return mode, err
}

func (l localTree) pack(_ context.Context, w io.Writer, path, name string, follow bool) error {
	return l.with(path, func(root archive.Root, abs string) error { return root.Pack(w, abs, name, follow) })
}

func (l localTree) unpack(ctx context.Context, r io.Reader, dir string, opts archive.UnpackOptions) error {
	return l.with(dir, func(root archive.Root, abs string) error { return root.Unpack(ctx, r, abs, opts) })
}
