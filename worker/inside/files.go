package inside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/dockererr"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/worker/executor/enter"
)

// withRoot calls f with a container's root file system, and adds the container and path to its
// error.
func (s *Server) withRoot(ctx context.Context, id, path string, f func(container, archive.Root) error) error {
	return s.kind().withRoot(ctx, id, func(c container, root archive.Root) error { return c.pathError(path, f(c, root)) })
}

// pathError classifies the error of an operation on a path. err may be nil.
func (c container) pathError(path string, err error) error {
	if err == nil || errdefs.IsInvalidArgument(err) {
		return err
	}
	if err = fmt.Errorf("%s:%s: %w", c, path, err); errors.Is(err, fs.ErrNotExist) {
		return errdefs.ErrNotFound.WithMessage(err.Error())
	}
	failed := errdefs.ErrFailedPrecondition.WithMessage(err.Error())
	if errors.Is(err, syscall.EROFS) {
		return call.WithReason(failed, dockererr.ReadOnly)
	}
	return failed
}

// StatPath describes a file of a container.
func (s *Server) StatPath(ctx context.Context, r *insidepb.StatPathRequest) (*insidepb.StatPathResponse, error) {
	var stat *insidepb.StatPathResponse
	err := s.withRoot(ctx, r.GetContainerId(), r.GetPath(), func(_ container, root archive.Root) error {
		info, err := root.Stat(r.GetPath(), r.GetFollow())
		if err != nil {
			return err
		}
		stat = &insidepb.StatPathResponse{Mode: uint32(info.Mode()), SizeBytes: info.Size(), ModifiedAt: timestamppb.New(info.ModTime())}
		if info.Mode()&fs.ModeSymlink != 0 {
			stat.LinkTarget = strings.ToValidUTF8(root.Resolve(r.GetPath()), "?")
		}
		return nil
	})
	return stat, err
}

// ResolveUser looks up a user of a container.
func (s *Server) ResolveUser(ctx context.Context, r *insidepb.ResolveUserRequest) (*insidepb.ResolveUserResponse, error) {
	resp := new(insidepb.ResolveUserResponse)
	return resp, s.kind().withRoot(ctx, r.GetContainerId(), func(_ container, root archive.Root) error {
		user, err := enter.LookupUser(root, r.GetUser())
		resp.Uid, resp.Gid = user.UID, user.GID
		return err
	})
}

// ReadArchive streams a file or a directory of a container.
func (s *Server) ReadArchive(r *insidepb.ReadArchiveRequest, stream insidepb.InsideService_ReadArchiveServer) error {
	if r.GetName() == ".." || strings.Contains(r.GetName(), "/") {
		return errtext.Invalidf(`name %s: use a single path element, or "."`, text.Quote(r.GetName()))
	}
	ctx := stream.Context()
	return s.withRoot(ctx, r.GetContainerId(), r.GetPath(), func(c container, root archive.Root) error {
		c.record(ctx, event.ArchivePath, "path", r.GetPath())
		return chunk.Send(func(data []byte) error { return stream.Send(&insidepb.ReadArchiveResponse{Data: data}) },
			func(w io.Writer) error { return root.Pack(w, r.GetPath(), r.GetName(), r.GetFollow()) })
	})
}

// WriteArchive unpacks an archive in a container.
func (s *Server) WriteArchive(stream insidepb.InsideService_WriteArchiveServer) error {
	r, err := receiveFirst(stream.Recv)
	if err != nil {
		return err
	}
	if r.GetPath() == "" || len(r.GetData()) > 0 {
		return errtext.Invalidf("the first message of an archive must have a path and no data")
	}
	ctx := stream.Context()
	err = s.withRoot(ctx, r.GetContainerId(), r.GetPath(), func(c container, root archive.Root) error {
		c.record(ctx, event.ExtractToDir, "path", r.GetPath())
		followLinks := c.followLinks && r.GetConfine() == ""
		opts := archive.UnpackOptions{KeepOwners: r.GetKeepOwners(), Confine: r.GetConfine(), FollowLinks: followLinks}
		if r.GetOwner() != "" {
			user, err := enter.LookupUser(root, r.GetOwner())
			if err != nil {
				return err
			}
			opts.Owner = &archive.Owner{UID: int(user.UID), GID: int(user.GID)}
		}
		return root.Unpack(ctx, chunk.Receive(stream.Recv), r.GetPath(), opts)
	})
	if err != nil {
		return err
	}
	return stream.SendAndClose(&insidepb.WriteArchiveResponse{})
}
