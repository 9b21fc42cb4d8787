package volume

import (
	"context"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/lifecycle"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/raftstore/state"
)

// containersTimeout limits the query of CheckContainers.
const containersTimeout = 2 * time.Second

// CheckContainers returns FailedPrecondition if a node's copy is a standalone volume, or if a standalone container
// references the volume. It skips the nodes that do not respond: each node protects its own standalone copies anyway,
// so this check serves only to report the conflict early. The error includes the container names only if the caller
// is root or an admin.
func CheckContainers(ctx context.Context, st *state.State, dial func(id, addr string) (*grpc.ClientConn, error), name string) error {
	ctx, cancel := context.WithTimeout(ctx, containersTimeout)
	defer cancel()
	credential := call.From(ctx).CredentialID
	admin := credential == "" || access.IsAdmin(state.UsersOf(st).Owner(credential))
	var g errgroup.Group
	for _, n := range state.VolumeHolders(st, name) {
		if !lifecycle.Connected(n) {
			continue
		}
		conn, err := dial(n.GetId(), n.GetDescription().GetControlAddr())
		if err != nil {
			continue
		}
		g.Go(func() error {
			defer conn.Close()
			r, _ := standalonepb.NewStorageServiceClient(conn).GetLocalVolume(ctx, &standalonepb.GetLocalVolumeRequest{Name: name})
			if names := r.GetVolume().GetContainers(); len(names) > 0 {
				if !admin {
					return precondition("volume %s is in use by a standalone container on node %s", name, lifecycle.NodeName(n))
				}
				return precondition("volume %s is in use by container %s on node %s", name, text.Clean(strings.Join(names, ", "), text.MaxObserved), lifecycle.NodeName(n))
			}
			if r.GetVolume().GetStandalone() {
				return precondition("volume %s belongs to node %s, not to the cluster: only \"muster volume rm\" on that node removes it", name, lifecycle.NodeName(n))
			}
			return nil
		})
	}
	return g.Wait()
}
