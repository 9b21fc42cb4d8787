package repositoryservice

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/restic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// archivePath is the only file in the backup of an image.
const archivePath = "image/image.tar"

// Images converts between an image and its archive. The names are not empty, and have the same digest.
type Images interface {
	Export(ctx context.Context, names []*clusterpb.NodeImage, w io.Writer) error
	Import(ctx context.Context, names []*clusterpb.NodeImage, r io.Reader) error
}

// imageTransfer copies one image to or from a repository.
type imageTransfer struct {
	server     Server
	repository *nodepb.Repository
	names      []*clusterpb.NodeImage
	// backup is the image's newest backup, or nil.
	backup   *nodepb.RepositoryBackup
	progress restic.Progress
	// dir is an empty directory for the archive.
	dir string
}

// BackUpImages implements RepositoryService.
func (s Server) BackUpImages(r *nodepb.BackUpImagesRequest, stream nodepb.RepositoryService_BackUpImagesServer) error {
	send := func(p *nodepb.RepositoryProgress, result *nodepb.RepositoryResult) error {
		return stream.Send(&nodepb.BackUpImagesResponse{Progress: p, Result: result})
	}
	return s.transferImages(stream.Context(), r.GetRepository(), r.GetImages(), (*imageTransfer).upload, send)
}

// RestoreImages implements RepositoryService.
func (s Server) RestoreImages(r *nodepb.RestoreImagesRequest, stream nodepb.RepositoryService_RestoreImagesServer) error {
	send := func(p *nodepb.RepositoryProgress, result *nodepb.RepositoryResult) error {
		return stream.Send(&nodepb.RestoreImagesResponse{Progress: p, Result: result})
	}
	return s.transferImages(stream.Context(), r.GetRepository(), r.GetImages(), (*imageTransfer).download, send)
}

// transferImages runs one transfer per digest.
func (s Server) transferImages(ctx context.Context, r *nodepb.Repository, images []*clusterpb.NodeImage,
	run func(*imageTransfer, context.Context) error, send func(*nodepb.RepositoryProgress, *nodepb.RepositoryResult) error,
) error {
	backups, err := s.Repositories.List(ctx, r)
	if err != nil {
		return err
	}
	stored := make(map[string]*nodepb.RepositoryBackup)
	for _, b := range backups {
		stored[b.GetImageDigest()] = b
	}
	names := make(map[string][]*clusterpb.NodeImage)
	for _, i := range images {
		names[i.GetDigest()] = append(names[i.GetDigest()], i)
	}
	for _, digest := range slices.Sorted(maps.Keys(names)) {
		t := &imageTransfer{server: s, repository: r, names: names[digest], backup: stored[digest]}
		t.progress = func(done, total int64) error {
			return send(&nodepb.RepositoryProgress{Name: digest, DoneBytes: done, TotalBytes: total}, nil)
		}
		if t.dir, err = s.Repositories.TempDir(); err != nil {
			return err
		}
		err := run(t, ctx)
		_ = os.RemoveAll(t.dir) // otherwise the next daemon removes it
		if err := send(nil, restic.Result(digest, t.backup, err)); err != nil {
			return err
		}
	}
	return nil
}

func (t *imageTransfer) upload(ctx context.Context) error {
	if t.backup != nil {
		return nil
	}
	if err := t.server.CheckSpace(t.names[0].GetSizeBytes()); err != nil {
		return err
	}
	archive := filepath.Join(t.dir, archivePath)
	if err := os.Mkdir(filepath.Dir(archive), 0o700); err != nil {
		return err
	}
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	err = t.server.Images.Export(ctx, t.names, f)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	b := &nodepb.RepositoryBackup{At: timestamppb.Now(), Hostname: t.server.Hostname, ImageDigest: t.names[0].GetDigest()}
	for _, i := range t.names {
		b.ImageNames = append(b.ImageNames, i.GetName())
	}
	t.backup, err = t.server.Repositories.Backup(ctx, t.repository, filepath.Dir(archive), b, t.progress)
	return err
}

func (t *imageTransfer) download(ctx context.Context) error {
	if t.backup == nil {
		return errors.New("the repository has no backup of the image")
	}
	const copies = 3 // the archive, the blobs and the unpacked layers
	if err := t.server.CheckSpace(copies * t.backup.GetSizeBytes()); err != nil {
		return err
	}
	if err := t.server.Repositories.Restore(ctx, t.repository, t.backup.GetId(), t.dir, t.progress); err != nil {
		return err
	}
	f, err := os.OpenInRoot(t.dir, archivePath)
	if err != nil {
		return err
	}
	defer f.Close()
	return t.server.Images.Import(ctx, t.names, f)
}
