package dispatcher

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/raftstore/state"
)

// FindVolumeData returns the requested volumes whose current data is not on the calling node.
func (i *Inventory) FindVolumeData(ctx context.Context, r *dispatchpb.FindVolumeDataRequest) (*dispatchpb.FindVolumeDataResponse, error) {
	nodeID, err := call.Node(ctx)
	if err != nil {
		return nil, fmt.Errorf("identify node: %w", err)
	}
	if len(r.GetNames()) > maxNames {
		return nil, fmt.Errorf("%d volume names: the limit is %d: %w", len(r.GetNames()), maxNames, errdefs.ErrInvalidArgument)
	}
	st, resp := i.Store.State(), &dispatchpb.FindVolumeDataResponse{}
	isOwn := func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == nodeID && !c.GetMissing() }
	for _, name := range r.GetNames() {
		copies := state.VolumeCopies(st, name)
		if len(copies) == 0 || slices.ContainsFunc(copies, isOwn) {
			continue
		}
		remote := &dispatchpb.RemoteVolume{Name: name}
		for _, c := range copies {
			remote.Hostnames = append(remote.Hostnames, c.GetHostname())
		}
		slices.Sort(remote.GetHostnames())
		resp.Volumes = append(resp.Volumes, remote)
	}
	return resp, nil
}
