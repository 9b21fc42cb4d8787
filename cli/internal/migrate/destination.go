package migrate

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"
	dockerimage "github.com/moby/moby/api/types/image"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/migrate/plan"
	"github.com/muster/muster/client"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/volume"
)

// destination is the muster daemon that the client is connected to.
type destination struct {
	conn   grpc.ClientConnInterface
	images controlpb.ImageServiceClient
	// nodes is empty unless the daemon is a manager.
	nodes []*controlpb.NodeView
	// nodeID is the node that gets the volumes. It is empty if the daemon is not a manager, or if the user must choose.
	nodeID string
}

func openDestination(ctx context.Context, env *command.Env, node string) (d destination, err error) {
	if d.conn, err = env.Control(); err != nil {
		return d, err
	}
	if d.images, err = env.Images(); err != nil {
		return d, err
	}
	selected, err := env.Selected()
	if err != nil {
		return d, err
	}
	switch d.nodes, err = client.ListNodes(ctx, controlpb.NewNodeServiceClient(d.conn)); {
	case node == "" && call.IsNoCluster(err):
		return d, nil
	case node == "" && call.IsOnWorker(err):
		env.Warn("this node is a worker, whose images only its own containers can use: for services, select a manager with --host and add --node")
		return d, nil
	case err != nil:
	case node != "":
		d.nodeID, err = command.NodeID(ctx, env, node)
	case len(d.nodes) == 1:
		d.nodeID = d.nodes[0].GetNode().GetId()
	case !selected.IsTCP(): // a context can have several managers
		d.nodeID, err = command.NodeID(ctx, env, command.Self)
	}
	return d, err
}

func (d destination) isManager() bool { return len(d.nodes) > 0 }

// inventory lists the objects whose names may collide with those of src.
func (d destination) inventory(ctx context.Context, src plan.Source) (plan.Destination, error) {
	dst := plan.Destination{
		Manager: d.isManager(), Volumes: make(map[string]bool), Mounted: make(map[string]bool),
		Networks: make(map[string]bool), Secrets: make(map[string]bool),
		Images: make(map[string]dockerimage.InspectResponse), Loaded: make(map[string]string), Configs: make(map[string][]byte),
	}
	volumes, err := catalog.NewVolumes(d.conn).List(ctx)
	if err != nil {
		return dst, err
	}
	for _, v := range volumes {
		dst.Volumes[v.Name()] = len(v.GetHolders()) > 0 || v.Local.GetMountpoint() != "" || len(volume.Missing(v.GetVolume())) > 0
		dst.Mounted[v.Name()] = isMounted(v)
	}
	networks, err := catalog.NewNetworks(d.conn).List(ctx)
	if err != nil {
		return dst, err
	}
	for _, n := range networks {
		dst.Networks[n.Name()] = true
	}
	if err := d.readImages(ctx, src, &dst); err != nil || !dst.Manager {
		return dst, err
	}
	return dst, d.readFiles(ctx, src, &dst)
}

func isMounted(v catalog.Volume) bool { return v.GetTasks() > 0 || v.Local.GetMounted() }

func (d destination) readImages(ctx context.Context, src plan.Source, dst *plan.Destination) error {
	for _, view := range d.nodes {
		for _, i := range view.GetNode().GetImages() {
			if image.Given(i) && view.GetNode().GetRole() == role.Manager {
				dst.Loaded[plan.Tag(i.GetName())] = view.GetNode().GetDescription().GetHostname()
			}
		}
	}
	for _, i := range src.Images {
		for _, tag := range i.RepoTags {
			switch existing, err := d.image(ctx, tag); {
			case err == nil:
				dst.Images[plan.Tag(tag)] = existing
			case !errdefs.IsNotFound(err):
				return err
			}
		}
	}
	return nil
}

func (d destination) image(ctx context.Context, name string) (dockerimage.InspectResponse, error) {
	described, err := client.DescribeImage(ctx, d.images, name)
	return described.Inspect().InspectResponse, err
}

func (d destination) readFiles(ctx context.Context, src plan.Source, dst *plan.Destination) error {
	api := controlpb.NewFileServiceClient(d.conn)
	secrets, err := client.ListFiles(ctx, api, file.Secret)
	if err != nil {
		return err
	}
	for _, view := range secrets {
		dst.Secrets[view.GetFile().GetSpec().GetName()] = true
	}
	configs, err := client.ListFiles(ctx, api, file.Config)
	if err != nil {
		return err
	}
	for _, c := range src.Configs {
		i := slices.IndexFunc(configs, func(view *controlpb.FileView) bool { return view.GetFile().GetSpec().GetName() == c.Spec.Name })
		if i < 0 {
			continue
		}
		if dst.Configs[c.Spec.Name], err = d.content(ctx, file.Config, configs[i].GetFile().GetId()); err != nil {
			return err
		}
	}
	return nil
}

// content returns the content of a config. For a secret it returns nil.
func (d destination) content(ctx context.Context, kind clusterpb.FileKind, id string) ([]byte, error) {
	r, err := controlpb.NewFileServiceClient(d.conn).GetFile(ctx, &controlpb.GetFileRequest{Kind: kind, File: id})
	return r.GetContent(), err
}
