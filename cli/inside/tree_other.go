//go:build !linux

package inside

import (
	"context"
	"io"
	"io/fs"
	"os"

	"github.com/muster/muster/internal/volume/archive"
)

type localTree struct{}

func (localTree) stat(_ context.Context, path string, follow bool) (fs.FileMode, error) {
	stat := os.Lstat
	if follow {
		stat = os.Stat
	}
	info, err := stat(path)
	if err != nil {
		return 0, err
	}
	return info.Mode(), nil
}

func (localTree) pack(_ context.Context, w io.Writer, path, name string, follow bool) error {
	return archive.PackPortable(w, path, name, follow)
}

func (localTree) unpack(ctx context.Context, r io.Reader, dir string, opts archive.UnpackOptions) error {
	return archive.UnpackPortable(ctx, r, dir, opts)
}
