package containerio

import (
	"io"
	"path"
	"slices"
	"strings"

	continuity "github.com/containerd/continuity/fs"

	"github.com/muster/muster/internal/chunk"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// changesPerMessage is small enough that a message stays below the size limit, even if all of its paths have the
// maximum length.
const changesPerMessage = 256

// RootFS implements RootFSService.
type RootFS struct {
	standalonepb.UnimplementedRootFSServiceServer

	Containers Containers
	Images     *images.Store
}

// read calls f for an existing container. It does not lock the container with Engine.Hold, so that a slow client cannot
// delay a restart. It fails if the container was removed meanwhile, because f has then seen only some of its files.
func (s RootFS) read(id string, f func(*standalonepb.Container) error) error {
	c, err := s.Containers.Get(id)
	if err != nil {
		return err
	}
	if err := f(c); err != nil {
		return err
	}
	_, err = s.Containers.Get(id)
	return err
}

// ExportContainer implements RootFSService.
func (s RootFS) ExportContainer(r *standalonepb.ExportContainerRequest, stream standalonepb.RootFSService_ExportContainerServer) error {
	return s.read(r.GetContainerId(), func(c *standalonepb.Container) error {
		s.Containers.Emit(c, "export", nil)
		return chunk.Send(func(data []byte) error { return stream.Send(&standalonepb.ExportContainerResponse{Data: data}) },
			func(w io.Writer) error { return s.Containers.Executor.Export(stream.Context(), c.GetId(), w) })
	})
}

// ListChanges implements RootFSService.
func (s RootFS) ListChanges(r *standalonepb.ListChangesRequest, stream standalonepb.RootFSService_ListChangesServer) error {
	var list changeList
	err := s.read(r.GetContainerId(), func(c *standalonepb.Container) error {
		return s.Containers.Executor.Changes(stream.Context(), c.GetId(), list.add)
	})
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(list.changes, changesPerMessage) {
		if err := stream.Send(&standalonepb.ListChangesResponse{Changes: batch}); err != nil {
			return err
		}
	}
	return nil
}

// changeList collects the changes of a depth-first walk. As in Docker, the directories above a change count as modified.
type changeList struct {
	changes []*standalonepb.FileChange
	last    string
}

func (l *changeList) add(kind continuity.ChangeKind, at string) {
	if dir := path.Dir(at); dir != "/" && !strings.HasPrefix(l.last+"/", dir+"/") {
		l.add(continuity.ChangeKindModify, dir)
	}
	change := &standalonepb.FileChange{Path: strings.ToValidUTF8(at, "\uFFFD"), Kind: standalonepb.FileChange_KIND_MODIFIED}
	switch kind {
	case continuity.ChangeKindAdd:
		change.Kind = standalonepb.FileChange_KIND_ADDED
	case continuity.ChangeKindDelete:
		change.Kind = standalonepb.FileChange_KIND_DELETED
	}
	l.changes, l.last = append(l.changes, change), at
}
