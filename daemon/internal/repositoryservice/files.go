package repositoryservice

import (
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/volume/restic"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// pageBytes is the size at which a page of entries is sent.
const pageBytes = 128 << 10

// ListBackupFiles implements RepositoryService.
func (s Server) ListBackupFiles(r *nodepb.ListBackupFilesRequest, stream nodepb.RepositoryService_ListBackupFilesServer) error {
	page, size := new(nodepb.ListBackupFilesResponse), 0
	err := restic.ListFiles(stream.Context(), s.Repositories, r, func(f *nodepb.BackupFile) error {
		page.Files = append(page.Files, f)
		size += proto.Size(f)
		if size < pageBytes {
			return nil
		}
		full := page
		page, size = new(nodepb.ListBackupFilesResponse), 0
		return stream.Send(full)
	})
	if err != nil {
		return err
	}
	return stream.Send(page)
}

// ReadBackupFile implements RepositoryService.
func (s Server) ReadBackupFile(r *nodepb.ReadBackupFileRequest, stream nodepb.RepositoryService_ReadBackupFileServer) error {
	sendEntry := func(f *nodepb.BackupFile) error { return stream.Send(&nodepb.ReadBackupFileResponse{File: f}) }
	sendData := func(data []byte) error { return stream.Send(&nodepb.ReadBackupFileResponse{Data: data}) }
	return chunk.Send(sendData, func(w io.Writer) error { return restic.ReadFile(stream.Context(), s.Repositories, r, sendEntry, w) })
}
