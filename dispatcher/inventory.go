package dispatcher

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

const (
	// maxNames and maxNameSize limit the image names in one request.
	maxNames, maxNameSize = 1000, 512
	// maxUsers is the maximum number of service names in a response.
	maxUsers = 5
)

// Inventory implements InventoryService on the leader.
type Inventory struct {
	dispatchpb.UnimplementedInventoryServiceServer

	Store Store
	// Driver fetches a secret's content for a task from the secret driver.
	Driver func(context.Context, *clusterpb.FileSpec, *clusterpb.Service, *clusterpb.Task) ([]byte, error)
	// ScratchTasks returns the tasks of the backup tests on a node, which are not in the state. It may be nil.
	ScratchTasks func(nodeID string) []*clusterpb.Task
}

var _ dispatchpb.InventoryServiceServer = (*Inventory)(nil)

// FindImageUsers returns the reasons why the calling node must keep an image. It returns
// InvalidArgument if the names or the digest are malformed.
func (i *Inventory) FindImageUsers(ctx context.Context, r *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, fmt.Errorf("identify node: %w", err)
	}
	if err := checkImageRequest(r); err != nil {
		return nil, err
	}
	st := i.Store.State()
	users := plan.ImageUsers(st, r.GetDigest(), r.GetNames())
	count := min(len(users), maxUsers)
	return &dispatchpb.FindImageUsersResponse{
		Services: users[:count], More: uint32(len(users) - count),
		Elsewhere: r.GetDigest() != "" && plan.GivenElsewhere(st, nodeID, r.GetDigest()),
	}, nil
}

func checkImageRequest(r *dispatchpb.FindImageUsersRequest) error {
	if len(r.GetNames()) > maxNames {
		return fmt.Errorf("image has %d names: the limit is %d: %w", len(r.GetNames()), maxNames, errdefs.ErrInvalidArgument)
	}
	for _, name := range r.GetNames() {
		if name == "" || len(name) > maxNameSize {
			return fmt.Errorf("image name %.64q: want 1 to %d bytes: %w", name, maxNameSize, errdefs.ErrInvalidArgument)
		}
	}
	if d := r.GetDigest(); d != "" && digest.Digest(d).Validate() != nil {
		return fmt.Errorf("image digest %.128q: want sha256:HEX: %w", d, errdefs.ErrInvalidArgument)
	}
	return nil
}
