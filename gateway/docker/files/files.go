// Package files serves /secrets and /configs of the Engine API.
package files

import (
	"context"
	"maps"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/docker/decode"
	"github.com/muster/muster/gateway/docker/removal"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
)

// api serves either secrets or configs. Docker uses the same JSON for both.
type api struct {
	kind     clusterpb.FileKind
	files    controlpb.FileServiceClient
	services controlpb.ServiceServiceClient
}

// Routes returns the operations on secrets and configs.
func Routes(conn grpc.ClientConnInterface) (routes []rest.Route) {
	for _, kind := range []clusterpb.FileKind{file.Secret, file.Config} {
		a := api{kind, controlpb.NewFileServiceClient(conn), controlpb.NewServiceServiceClient(conn)}
		path := "/" + file.Word(kind) + "s"
		routes = append(routes, []rest.Route{
			{Pattern: "GET " + path, Handle: a.list},
			{Pattern: "POST " + path + "/create", Handle: a.create},
			{Pattern: "GET " + path + "/{id}", Handle: a.inspect},
			{Pattern: "POST " + path + "/{id}/update", Handle: a.update},
			{Pattern: "DELETE " + path + "/{id}", Handle: a.remove, Stream: true},
		}...)
	}
	return routes
}

func (a api) list(ctx context.Context, c *rest.Call) error {
	known := append(filter.Files(), filter.Filter[*controlpb.FileView]{Key: "names", Match: func(f filter.Values, v *controlpb.FileView) bool {
		return f.Match("names", v.GetFile().GetSpec().GetName())
	}})
	f, err := rest.FiltersOf(c, known)
	if err != nil {
		return err
	}
	all, err := client.ListFiles(ctx, a.files, a.kind)
	if err != nil {
		return err
	}
	array := rest.NewArray(c.JSONWriter())
	for _, v := range all {
		if !filter.Selected(known, f, v) {
			continue
		}
		r, err := a.withData(ctx, v)
		if errdefs.IsNotFound(err) {
			continue // removed since it was listed
		}
		if err != nil {
			return err
		}
		if err := array.Add(docker.FileOf(r).Secret); err != nil {
			return err
		}
	}
	return array.Close()
}

// withData adds a config's content, which Docker includes in lists.
func (a api) withData(ctx context.Context, v *controlpb.FileView) (*controlpb.GetFileResponse, error) {
	if a.kind == file.Secret {
		return &controlpb.GetFileResponse{File: v}, nil
	}
	return a.files.GetFile(ctx, &controlpb.GetFileRequest{Kind: a.kind, File: v.GetFile().GetId()})
}

func (a api) get(ctx context.Context, name string) (*controlpb.GetFileResponse, error) {
	r, err := a.files.GetFile(ctx, &controlpb.GetFileRequest{Kind: a.kind, File: name})
	return r, rest.Missing(err, file.Word(a.kind), name)
}

func (a api) inspect(ctx context.Context, c *rest.Call) error {
	r, err := a.get(ctx, c.Name)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, docker.FileOf(r).Secret)
}

func (a api) create(ctx context.Context, c *rest.Call) error {
	var spec swarm.SecretSpec
	if err := c.Decode(&spec); err != nil {
		return err
	}
	request, err := decode.CreateFile(a.kind, spec)
	if err != nil {
		return err
	}
	r, err := a.files.CreateFile(ctx, request)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, swarm.SecretCreateResponse{ID: r.GetFile().GetFile().GetId()})
}

func (a api) update(ctx context.Context, c *rest.Call) error {
	var spec swarm.SecretSpec
	if err := c.Decode(&spec); err != nil {
		return err
	}
	old, err := a.get(ctx, c.Name)
	if err != nil {
		return err
	}
	request, err := decode.UpdateFile(old.GetFile().GetFile(), spec)
	if err != nil {
		return err
	}
	if request.Version, err = c.ObjectVersion(); err != nil {
		return err
	}
	// If the request is for the current version, has no data and changes no label, there is nothing to write, and no
	// service needs an update.
	if was := old.GetFile().GetFile(); len(spec.Data) == 0 && request.GetVersion() == was.GetVersion() && maps.Equal(spec.Labels, was.GetSpec().GetLabels()) {
		return c.Status(http.StatusOK)
	}
	if _, err := a.files.UpdateFile(ctx, request); err != nil {
		return err
	}
	return c.Status(http.StatusOK)
}

func (a api) remove(ctx context.Context, c *rest.Call) error {
	ctx, cancel := context.WithTimeout(ctx, removal.Timeout)
	defer cancel()
	found, err := a.get(ctx, c.Name)
	if err != nil {
		return err
	}
	// By ID, as the name may be reused.
	request := &controlpb.RemoveFileRequest{Kind: a.kind, File: found.GetFile().GetFile().GetId(), KeepNeeded: true}
	_, err = a.files.RemoveFile(ctx, request)
	if errdefs.IsFailedPrecondition(err) {
		err = a.removeAfterTasks(ctx, request)
	}
	if err != nil {
		return rest.SwarmError(err, file.Word(a.kind), c.Name)
	}
	return c.Status(http.StatusNoContent)
}

// removeAfterTasks repeats a removal once the tasks of removed services have stopped. Before state format 7, the managers
// reject it until then.
func (a api) removeAfterTasks(ctx context.Context, request *controlpb.RemoveFileRequest) error {
	err := removal.Await(ctx, a.services, func() ([]*controlpb.FileUser, error) {
		r, err := a.get(ctx, request.GetFile())
		return r.GetFile().GetUsers(), err
	})
	if err != nil {
		return err
	}
	_, err = a.files.RemoveFile(ctx, request)
	return err
}
