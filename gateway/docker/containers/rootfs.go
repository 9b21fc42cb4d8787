package containers

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/moby/moby/api/types/container"

	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/proto/image"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// rootFS serves the operations on the root file system of a standalone container.
type rootFS struct {
	node standalonepb.RootFSServiceClient
}

func rootFSRoutes(l lifecycleAPI) []rest.Route {
	f := rootFS{standalonepb.NewRootFSServiceClient(l.shared.conn)}
	on := func(h standaloneHandler) func(context.Context, *rest.Call) error {
		return l.either(h, rejectWith("muster does not snapshot its files; copy them with docker cp"))
	}
	return []rest.Route{
		{Pattern: "GET /containers/{id}/changes", Handle: on(f.changes), Stream: true},
		{Pattern: "GET /containers/{id}/export", Handle: on(f.export), Stream: true},
		{Pattern: "POST /commit", Stream: true, Handle: rest.BodyFirst(func(ctx context.Context, c *rest.Call) error {
			if c.Name = c.Query.Get("container"); c.Name == "" {
				return rest.Invalidf("the parameter container is required")
			}
			return on(f.commit)(ctx, c)
		})},
	}
}

func (f rootFS) changes(ctx context.Context, c *rest.Call, containerID string) error {
	var all []*standalonepb.FileChange
	stream, err := f.node.ListChanges(ctx, &standalonepb.ListChangesRequest{ContainerId: containerID})
	for err == nil {
		var r *standalonepb.ListChangesResponse
		r, err = stream.Recv()
		all = append(all, r.GetChanges()...)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	kinds := map[standalonepb.FileChange_Kind]container.ChangeType{
		standalonepb.FileChange_KIND_MODIFIED: container.ChangeModify,
		standalonepb.FileChange_KIND_ADDED:    container.ChangeAdd,
		standalonepb.FileChange_KIND_DELETED:  container.ChangeDelete,
	}
	return rest.List(c, all, func(change *standalonepb.FileChange) container.FilesystemChange {
		return container.FilesystemChange{Path: change.GetPath(), Kind: kinds[change.GetKind()]}
	})
}

func (f rootFS) export(ctx context.Context, c *rest.Call, containerID string) error {
	stream, err := f.node.ExportContainer(ctx, &standalonepb.ExportContainerRequest{ContainerId: containerID})
	if err != nil {
		return err
	}
	return c.Tar(chunk.Receive(stream.Recv))
}

func (f rootFS) commit(ctx context.Context, c *rest.Call, containerID string) error {
	var config runspec.Config
	if err := c.Decode(&config); err != nil {
		return err
	}
	raw, err := json.Marshal(config.Docker()) // an image's configuration uses a subset of these fields
	if err != nil {
		return err
	}
	name := c.Query.Get("repo")
	if name != "" {
		ref, err := image.Parse(name)
		if tag := c.Query.Get("tag"); err == nil && tag != "" {
			ref, err = image.Parse(ref.Repository + ":" + tag)
		}
		if err != nil {
			return err
		}
		name = ref.Familiar()
	}
	r, err := f.node.CommitContainer(ctx, &standalonepb.CommitContainerRequest{
		ContainerId: containerID, Name: name, Author: c.Query.Get("author"), Comment: c.Query.Get("comment"),
		Pause: !c.Query.Has("pause") || c.Bool("pause"), Config: raw, Changes: c.Query["changes"],
	})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, container.CommitResponse{ID: r.GetImageDigest()})
}
