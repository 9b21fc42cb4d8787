package inside

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/volume/archive"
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
	// io.EOF means that the node has ended the call. CloseAndRecv then returns the node's error.
	if err == nil || errors.Is(err, io.EOF) {
		_, err = stream.CloseAndRecv()
	}
	return err
}
