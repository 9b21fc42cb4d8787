package cluster

import (
	"context"
	"net/http"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// specUpdate is a swarm.Spec that records whether autolock was specified. Docker treats an omitted field as
// false, so a script that changes another setting also disables autolock. muster keeps the current value.
type specUpdate struct {
	swarm.Spec
	EncryptionConfig struct{ AutoLockManagers *bool }
}

// over returns the requested spec. If autolock was not specified, it is copied from the current spec.
func (u specUpdate) over(current *clusterpb.ClusterSpec) swarm.Spec {
	u.Spec.EncryptionConfig.AutoLockManagers = current.GetAutolock()
	if on := u.EncryptionConfig.AutoLockManagers; on != nil {
		u.Spec.EncryptionConfig.AutoLockManagers = *on
	}
	return u.Spec
}

func (h handlers) turnAutolockOn(ctx context.Context) error {
	r, err := h.cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return err
	}
	next := &clusterpb.ClusterSpec{Autolock: true}
	proto.Merge(next, r.GetCluster().GetSpec())
	_, err = h.cluster.UpdateCluster(ctx, &controlpb.UpdateClusterRequest{Version: r.GetCluster().GetVersion(), Spec: next})
	return err
}

// unlockKey returns the unlock key. It waits a few seconds for all managers to adopt the key, because clients
// request it right after changing it.
func (h handlers) unlockKey(ctx context.Context, c *rest.Call) error {
	r, err := h.cluster.GetUnlockKey(ctx, &controlpb.GetUnlockKeyRequest{Confirm: true})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, swarm.UnlockKeyResponse{UnlockKey: r.GetKey()})
}

func (h handlers) unlock(ctx context.Context, c *rest.Call) error {
	var body swarm.UnlockRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	switch status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{}); {
	case err != nil:
		return err
	case docker.SwarmOf(status).LocalNodeState == swarm.LocalNodeStateInactive:
		return call.ErrNoCluster()
	case docker.SwarmOf(status).LocalNodeState == swarm.LocalNodeStateActive:
		return rest.Errorf(http.StatusConflict, "swarm is not locked")
	}
	if _, err := h.local.Unlock(ctx, &nodepb.UnlockRequest{Key: body.UnlockKey}); err != nil {
		return err
	}
	return c.Status(http.StatusOK)
}
