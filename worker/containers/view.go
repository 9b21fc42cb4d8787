package containers

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/credential"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/runconfig"
)

// viewer holds the data needed to describe a set of containers.
type viewer struct {
	nodeName string
	networks []*dispatchpb.Network
	// images is keyed by reference. An image that the node no longer has is the zero value.
	images map[string]images.Stored
	// written is the size of each container's writable layer. It is nil unless sizes were requested.
	written map[string]int64
}

func (s *Server) newViewer(ctx context.Context, size bool, list ...container) (v viewer, err error) {
	v = viewer{nodeName: s.NodeName, images: make(map[string]images.Stored)}
	if s.Networks != nil {
		v.networks = s.Networks()
	}
	if s.Images == nil {
		return v, nil
	}
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()
	for _, c := range list {
		if _, known := v.images[c.image()]; known || c.image() == "" { // a damaged record has no image
			continue
		}
		if v.images[c.image()], err = images.Lookup(ctx, s.Images, c.image()); err != nil && !errdefs.IsNotFound(err) {
			return v, err
		}
	}
	if !size {
		return v, nil
	}
	v.written, err = images.WritableLayers(ctx, s.Images)
	return v, err
}

func (v viewer) view(c container) *containerspb.Container {
	t, img := c.narrowed(v.nodeName), v.images[c.image()]
	applyImageDefaults(t, &img.Config)
	ref, _ := image.Parse(c.image()) // the managers have validated the reference
	out := &containerspb.Container{
		Task: credential.Redact(t), ImageDigest: cmp.Or(ref.Digest, img.Digest).String(),
		ExposedPorts: slices.Sorted(maps.Keys(img.Config.ExposedPorts)),
	}
	c.kind.describe(out)
	for _, n := range v.networks {
		if network.In(t.GetAttachments(), n.GetId()) != nil {
			out.Networks = append(out.Networks, &clusterpb.Network{Id: n.GetId(), Subnets: n.GetSubnets(), Spec: &clusterpb.NetworkSpec{Name: n.GetName()}})
		}
	}
	if v.written != nil {
		out.Size = &containerspb.Size{WrittenBytes: v.written[c.id()], ImageBytes: img.SizeBytes}
	}
	return out
}

// applyImageDefaults adds the image's defaults to the spec of a single-container task; see pod.Narrow.
func applyImageDefaults(t *clusterpb.Task, img *dockerspec.DockerOCIImageConfig) {
	c := pod.Main(t.GetSpec())
	c.Command, c.Args = runconfig.Command(c, img)
	c.Env = runconfig.Environment(c, img.Env, t.GetSpec().GetHostname(), resource.Env(t.GetGeneric())...)
	c.Dir, c.User, c.StopSignal = cmp.Or(c.GetDir(), img.WorkingDir), cmp.Or(c.GetUser(), img.User), cmp.Or(c.GetStopSignal(), img.StopSignal)
	labels := maps.Collect(maps.All(img.Labels))
	maps.Copy(labels, c.GetLabels())
	c.Labels = labels
}
