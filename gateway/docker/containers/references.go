package containers

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	dockernetwork "github.com/moby/moby/api/types/network"
	"google.golang.org/grpc"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// references looks up the volumes and networks that standalone containers refer to. It lists each kind at most once,
// and only on demand. If a call fails, the fields that depend on it remain empty.
type references struct {
	volumes func() []*standalonepb.LocalVolume
	bridges func() []*standalonepb.Bridge
}

func newReferences(ctx context.Context, conn grpc.ClientConnInterface) references {
	return references{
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
