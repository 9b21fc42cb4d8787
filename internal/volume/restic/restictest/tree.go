package restictest

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"path"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/restic"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// Browse opens a backup for [restic.ListFiles] and [restic.ReadFile].
func (f *Fake) Browse(_ context.Context, r *nodepb.Repository, id string) (restic.Tree, error) {
	found, err := f.find(r, id)
	return found, err
}

// walk calls visit for each entry of the backup, with its absolute path.
func (b backup) walk(visit func(name string, h *tar.Header, content io.Reader) error) error {
	for in := tar.NewReader(bytes.NewReader(b.tar)); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(path.Clean("/"+h.Name), h, in)
		}
		if err != nil {
			return err
		}
	}
}

func isBelow(name, dir string) bool {
	return name != dir && strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// List implements restic.Tree.
func (b backup) List(_ context.Context, dir string, recursive bool, each func(*nodepb.BackupFile) error) error {
	return b.walk(func(name string, h *tar.Header, _ io.Reader) error {
		if !isBelow(name, dir) || !recursive && path.Dir(name) != dir {
			return nil
		}
		return each(&nodepb.BackupFile{
			Path: name, Mode: uint32(h.FileInfo().Mode()), SizeBytes: h.Size, ModifiedAt: timestamppb.New(h.ModTime), LinkTarget: h.Linkname,
		})
	})
}

// Dump implements restic.Tree.
func (b backup) Dump(_ context.Context, wanted string, w io.Writer) error {
	out, isDir := tar.NewWriter(w), true
	err := b.walk(func(name string, h *tar.Header, content io.Reader) (err error) {
		switch {
		case name == wanted && h.Typeflag != tar.TypeDir:
			isDir = false
			_, err = io.Copy(w, content)
		case isBelow(name, wanted):
			if err = out.WriteHeader(h); err == nil {
				_, err = io.CopyN(out, content, h.Size)
			}
		}
		return err
	})
	if err != nil || !isDir {
		return err
	}
	return out.Close()
}
