package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/cli/internal/migrate/plan"
	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/docker/decode"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
)

// copyFile creates a secret or config. The cluster rejects a name that has been taken since the plan.
func (m migration) copyFile(ctx context.Context, s plan.Step) (err error) {
	kind := file.Config
	if s.Kind == plan.Secret {
		kind = file.Secret
		if s.File.Data, err = m.readSecret(ctx, s.Mounts); err != nil {
			return err
		}
	}
	request, err := decode.CreateFile(kind, s.File)
	if err != nil {
		return err
	}
	created, err := controlpb.NewFileServiceClient(m.muster.conn).CreateFile(ctx, request)
	if err != nil || kind == file.Secret {
		return err
	}
	stored, err := m.muster.content(ctx, kind, created.GetFile().GetFile().GetId())
	if err == nil && !bytes.Equal(stored, s.File.Data) {
		return errors.New("the copy differs from the source")
	}
	return err
}

// readSecret returns the value from the first container that is still running.
func (m migration) readSecret(ctx context.Context, mounts []plan.Mount) (value []byte, err error) {
	for _, mount := range mounts {
		value, err = m.docker.readFile(ctx, mount)
		if err == nil && len(value) == 0 { // Swarm has no empty secrets, so this is the bare mount point
			err = fmt.Errorf("%s is empty in container %.12s", mount.Path, mount.Container)
		}
		if err == nil {
			break
		}
	}
	return value, err
}

func (m migration) copyImage(ctx context.Context, s plan.Step) error {
	// A load replaces a tag, and earlier steps may have taken long.
	if _, err := m.muster.image(ctx, s.Name); !errdefs.IsNotFound(err) {
		return cmp.Or(err, errors.New("muster has received an image with this name in the meantime"))
	}
	progress, erase := m.meter("copying " + s.Name)
	defer erase()
	err := pipe(ctx, func(ctx context.Context, w io.Writer) error {
		archive, err := m.docker.saveImage(ctx, s.Name)
		if err != nil {
			return err
		}
		defer archive.Close()
		_, err = io.Copy(io.MultiWriter(w, progress), archive)
		return err
	}, m.loadImage)
	if err != nil {
		return err
	}
	loaded, err := m.muster.image(ctx, s.Name)
	if err == nil && !plan.SameImage(*s.Image, loaded) {
		return errors.New("the copy differs from the image that Docker listed")
	}
	return err
}

func (m migration) loadImage(ctx context.Context, archive io.Reader) error {
	next, err := client.LoadImageWith(ctx, m.muster.images, archive, client.LoadOptions{SkipStored: true})
	for err == nil {
		_, err = next()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// pipe passes the output of write to read, and returns the first error. read gets io.EOF only if write has succeeded.
func pipe(ctx context.Context, write func(context.Context, io.Writer) error, read func(context.Context, io.Reader) error) error {
	r, w := io.Pipe()
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { r.Close() })()
	group.Go(func() error {
		if err := write(ctx, w); err != nil {
			return err
		}
		return w.Close()
	})
	group.Go(func() error {
		if err := read(ctx, r); err != nil {
			return err
		}
		_, err := io.Copy(io.Discard, r)
		return err
	})
	return group.Wait()
}
