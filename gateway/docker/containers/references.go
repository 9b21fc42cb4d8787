package containers

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	dockernetwork "github.com/moby/moby/api/types/network"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc"

	"github.com/muster/muster/client"
	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// references looks up the images, volumes and networks that standalone containers refer to. It makes each call at most
// once, and only on demand. If a call fails, the fields that depend on it remain empty.
type references struct {
	volumes func() []*standalonepb.LocalVolume
	bridges func() []*standalonepb.Bridge
	image   func(name string) (client.ImageDescription, error)
}

func newReferences(ctx context.Context, conn grpc.ClientConnInterface) references {
	images := make(map[string]func() (client.ImageDescription, error))
	return references{
		image: func(name string) (client.ImageDescription, error) {
			if images[name] == nil {
				images[name] = sync.OnceValues(func() (client.ImageDescription, error) {
					return client.DescribeImage(ctx, controlpb.NewImageServiceClient(conn), name)
				})
			}
			return images[name]()
		},
		volumes: sync.OnceValue(func() []*standalonepb.LocalVolume {
			r, _ := standalonepb.NewStorageServiceClient(conn).ListLocalVolumes(ctx, &standalonepb.ListLocalVolumesRequest{})
			return r.GetVolumes()
		}),
		bridges: sync.OnceValue(func() []*standalonepb.Bridge {
			r, _ := standalonepb.NewBridgeServiceClient(conn).ListBridges(ctx, &standalonepb.ListBridgesRequest{})
			return r.GetBridges()
		}),
	}
}

// resolve adds the host paths of a container's volumes. If the container is not running, resolve also fills in the
// IDs of its networks, and keys each network by name even if the container refers to it by ID.
func (standaloneKind) resolve(r references, mounts []container.MountPoint, networks map[string]*dockernetwork.EndpointSettings) {
	for i, p := range mounts {
		if p.Type != mount.TypeVolume {
			continue
		}
		if at := slices.IndexFunc(r.volumes(), func(l *standalonepb.LocalVolume) bool { return l.GetSpec().GetName() == p.Name }); at >= 0 {
			mounts[i].Source = r.volumes()[at].GetMountpoint()
		}
	}
	for ref, e := range maps.Clone(networks) {
		if e.NetworkID != "" {
			continue
		}
		if b := r.bridge(ref); b != nil {
			delete(networks, ref)
			networks[b.GetSpec().GetName()], e.NetworkID = e, b.GetId()
		}
	}
}

// listedImage returns the image's ID if its name has been moved or removed, as Docker does.
func (k standaloneKind) listedImage(r references) (string, *ocispec.Descriptor) {
	name, imageID := k.image(), k.GetImageDigest()
	found, err := r.image(name)
	if imageID != "" && (errdefs.IsNotFound(err) || err == nil && found.Digest != imageID) {
		name = imageID
		found, _ = r.image(imageID)
	}
	if len(found.Names) == 0 { // a removed image has no manifest
		return name, nil
	}
	return name, manifestFor(found.Names[0], k.record.GetSpec().GetPlatform())
}

func (k taskKind) listedImage(references) (string, *ocispec.Descriptor) { return k.image(), nil }

// manifestFor returns the manifest that a container of the given platform uses, or nil. "" is the node's platform.
func manifestFor(i *controlpb.LocalImage, platform string) (best *ocispec.Descriptor) {
	wanted := platforms.Default()
	if p, err := platforms.Parse(platform); err == nil {
		wanted = platforms.Only(p)
	}
	for _, m := range i.GetManifests() {
		if p, err := platforms.Parse(m.GetPlatform()); err == nil && m.GetAvailable() && m.GetAttests() == "" && (best == nil || wanted.Less(p, *best.Platform)) {
			best = &ocispec.Descriptor{MediaType: m.GetMediaType(), Digest: digest.Digest(m.GetDigest()), Size: m.GetSizeBytes(), Platform: &p}
		}
	}
	return best
}

// bridge returns the bridge named ref. If there is none, it returns a bridge whose ID starts with ref, or nil.
func (r references) bridge(ref string) (found *standalonepb.Bridge) {
	for _, b := range r.bridges() {
		if b.GetSpec().GetName() == ref {
			return b
		}
		if strings.HasPrefix(b.GetId(), ref) {
			found = b
		}
	}
	return found
}
