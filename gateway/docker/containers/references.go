package containers

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	dockernetwork "github.com/moby/moby/api/types/network"
	"google.golang.org/grpc"

	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// references looks up the volumes and networks that standalone containers refer to. It lists each kind at most once,
// and only on demand. If a call fails, the fields that depend on it remain empty.
type references struct {
	volumes func() []*standalonepb.LocalVolume
	bridges func() []*standalonepb.Bridge
	// moved reports whether an image name no longer refers to a digest.
	moved func(name, digest string) bool
}

func newReferences(ctx context.Context, conn grpc.ClientConnInterface) references {
	digests := make(map[string]string)
	return references{
		moved: func(name, digest string) bool {
			if _, done := digests[name]; !done {
				r, err := controlpb.NewImageServiceClient(conn).GetImage(ctx, &controlpb.GetImageRequest{Image: name})
				if err != nil && !errdefs.IsNotFound(err) {
					return false
				}
				digests[name] = ""
				if found := r.GetImages(); len(found) > 0 {
					digests[name] = found[0].GetDigest()
				}
			}
			return digests[name] != digest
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
func (k standaloneKind) listedImage(r references) string {
	if digest := k.GetImageDigest(); digest != "" && r.moved(k.image(), digest) {
		return digest
	}
	return k.image()
}

func (k taskKind) listedImage(references) string { return k.image() }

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
