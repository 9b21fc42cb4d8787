package inside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/archive"
	"github.com/muster/muster/internal/chunk"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// tree is one side of a copy: the local file system or a container's.
type tree interface {
	stat(ctx context.Context, path string, follow bool) (fs.FileMode, error)
	pack(ctx context.Context, w io.Writer, path, name string, follow bool) error
	unpack(ctx context.Context, r io.Reader, dir string, opts archive.UnpackOptions) error
}

func treeOf(ctx context.Context, env *command.Env, l location, c resolveMode) (tree, error) {
	if l.target == "" {
		return localTree{}, nil
	}
	t, err := find(ctx, env, l.target, c)
	return remoteTree{t}, err
}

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

type remoteTree struct{ target }

func (t remoteTree) stat(ctx context.Context, path string, follow bool) (fs.FileMode, error) {
	r, err := t.client.StatPath(t.on(ctx), &insidepb.StatPathRequest{ContainerId: t.GetContainerId(), Path: path, Follow: follow})
	return fs.FileMode(r.GetMode()), err
}

func (t remoteTree) pack(ctx context.Context, w io.Writer, path, name string, follow bool) error {
	ctx, cancel := context.WithCancel(t.on(ctx))
	defer cancel()
	stream, err := t.client.ReadArchive(ctx, &insidepb.ReadArchiveRequest{ContainerId: t.GetContainerId(), Path: path, Name: name, Follow: follow})
	if err != nil {
		return err
	}
	_, err = io.Copy(w, chunk.Receive(stream.Recv))
	return err
}

func (t remoteTree) unpack(ctx context.Context, r io.Reader, dir string, opts archive.UnpackOptions) error {
	ctx, cancel := context.WithCancel(t.on(ctx))
	defer cancel()
	stream, err := t.client.WriteArchive(ctx)
	if err != nil {
		return err
	}
	if err = stream.Send(&insidepb.WriteArchiveRequest{ContainerId: t.GetContainerId(), Path: dir, KeepOwners: opts.KeepOwners, Confine: opts.Confine}); err == nil {
		err = chunk.Copy(func(data []byte) error { return stream.Send(&insidepb.WriteArchiveRequest{Data: data}) }, r)
	}
	if err == nil || errors.Is(err, io.EOF) { // the node has ended the call; its status has the cause
		_, err = stream.CloseAndRecv()
	}
	return err
}
