// Package file implements the API for secrets and configs. Responses never include the content of a
// secret.
package file

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/page"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Server implements FileService.
type Server struct {
	controlpb.UnimplementedFileServiceServer

	Store once.Store
}

var _ controlpb.FileServiceServer = (*Server)(nil)

// ListFiles returns every secret or every config, a page at a time.
func (s *Server) ListFiles(_ context.Context, r *controlpb.ListFilesRequest) (*controlpb.ListFilesResponse, error) {
	p, err := page.Of(file.Word(r.GetKind())+"s", r)
	if err != nil {
		return nil, err
	}
	resp := &controlpb.ListFilesResponse{}
	st := s.Store.State()
	resp.Files, resp.NextPageToken = page.Cut(p, st.Files(r.GetKind()), (*clusterpb.File).GetId, func(f *clusterpb.File) *controlpb.FileView {
		return view(st, f)
	})
	return resp, nil
}

func view(st *state.State, f *clusterpb.File) *controlpb.FileView {
	return &controlpb.FileView{File: f, Users: usersOf(st, f.GetId())}
}

// GetFile returns a secret, or a config with its content.
func (s *Server) GetFile(_ context.Context, r *controlpb.GetFileRequest) (*controlpb.GetFileResponse, error) {
	st := s.Store.State()
	f, err := lookup.File(st, r.GetKind(), r.GetFile())
	if err != nil {
		return nil, err
	}
	resp := &controlpb.GetFileResponse{File: view(st, f)}
	if f.GetSpec().GetKind() == file.Config {
		resp.Content, _ = st.FileContent(f.GetId(), file.Present(f).GetNumber())
	}
	return resp, nil
}

// CreateFile stores a new secret or config.
func (s *Server) CreateFile(ctx context.Context, r *controlpb.CreateFileRequest) (*controlpb.CreateFileResponse, error) {
	f, err := s.write(ctx, r.GetSpec().GetKind(), func(*state.State) (*raftpb.PutFile, error) {
		return &raftpb.PutFile{Id: id.New(), Spec: r.GetSpec(), Content: r.GetContent()}, nil
	})
	if err != nil {
		return nil, err
	}
	return &controlpb.CreateFileResponse{File: f}, nil
}

// UpdateFile replaces the content or the labels of a secret or config. Changing the content also updates the services
// that use the secret or config, unless the request sets NoRoll.
func (s *Server) UpdateFile(ctx context.Context, r *controlpb.UpdateFileRequest) (*controlpb.UpdateFileResponse, error) {
	f, err := s.write(ctx, r.GetKind(), func(st *state.State) (*raftpb.PutFile, error) {
		f, err := lookup.File(st, r.GetKind(), r.GetFile())
		if err != nil {
			return nil, err
		}
		if err := once.CheckVersion(file.Name(f.GetSpec()), f.GetVersion(), r.GetVersion()); err != nil {
			return nil, err
		}
		put := &raftpb.PutFile{Id: f.GetId(), Version: f.GetVersion(), Spec: proto.CloneOf(f.GetSpec()), Content: r.GetContent(), NoRoll: r.GetNoRoll()}
		if r.GetSetLabels() {
			put.Spec.Labels = r.GetLabels()
			if len(r.GetContent()) == 0 {
				put.Content, _ = st.FileContent(f.GetId(), file.Present(f).GetNumber())
			}
		}
		return put, checkUsers(st, f, put.GetContent())
	})
	if err != nil {
		return nil, err
	}
	return &controlpb.UpdateFileResponse{File: f}, nil
}

// write stores a secret or config of the given kind and returns it.
func (s *Server) write(
	ctx context.Context, kind clusterpb.FileKind, decide func(*state.State) (*raftpb.PutFile, error),
) (*controlpb.FileView, error) {
	return once.Write[*controlpb.FileView]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			put, err := decide(st)
			if err != nil {
				return nil, err
			}
			return state.PutFile(put), spec.ValidateFile(put.GetSpec(), put.GetContent())
		},
		Answer: func(st *state.State, objectID string) (*controlpb.FileView, error) {
			f, err := lookup.File(st, kind, objectID)
			return view(st, f), err
		},
	}.Do(ctx, s.Store)
}

// RemoveFile removes a secret or config that is unused or, on request, that no current spec uses.
func (s *Server) RemoveFile(ctx context.Context, r *controlpb.RemoveFileRequest) (*controlpb.RemoveFileResponse, error) {
	removed, err := once.Write[string]{
		Decide: func(st *state.State) (*raftpb.Change, error) {
			f, err := lookup.File(st, r.GetKind(), r.GetFile())
			if err != nil {
				return nil, err
			}
			if r.GetKeepNeeded() && feature.Removals.In(st.Cluster()) {
				return state.RetireFile(f.GetId()), nil
			}
			return state.DeleteFile(f.GetId()), nil
		},
		Answer: once.ID,
	}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.RemoveFileResponse{Id: removed}, nil
}
