package cluster

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/api/withheld"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
)

func (h handlers) inspectSwarm(ctx context.Context, c *rest.Call) error {
	r, err := h.cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return err
	}
	worker, err := h.cluster.GetJoinToken(ctx, &controlpb.GetJoinTokenRequest{Role: clusterpb.NodeRole_NODE_ROLE_WORKER})
	if errdefs.IsPermissionDenied(err) { // only admins may read the join tokens
		return inspectWithoutTokens(c, r.GetCluster(), err)
	}
	if err != nil {
		return err
	}
	manager, err := h.cluster.GetJoinToken(ctx, &controlpb.GetJoinTokenRequest{Role: clusterpb.NodeRole_NODE_ROLE_MANAGER})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, swarm.Swarm{
		ClusterInfo: docker.ClusterInfoOf(r.GetCluster()),
		JoinTokens:  swarm.JoinTokens{Worker: worker.GetToken(), Manager: manager.GetToken()},
	})
}

// inspectWithoutTokens responds to a user who may not read the join tokens. See "Join tokens" in ../DESIGN.md.
func inspectWithoutTokens(c *rest.Call, cluster *clusterpb.Cluster, denial error) error {
	response := swarm.Swarm{ClusterInfo: docker.ClusterInfoOf(cluster)}
	if isCLI := strings.HasPrefix(c.Request.UserAgent(), "Docker-Client/"); !isCLI {
		return c.JSON(http.StatusOK, response)
	}
	if c.IsRepeated("inspect swarm") {
		return fmt.Errorf("cannot show the join tokens: %w", denial)
	}
	response.JoinTokens = swarm.JoinTokens{Worker: withheld.JoinToken, Manager: withheld.JoinToken}
	return c.JSON(http.StatusOK, response)
}

// updateSwarm writes the settings before it rotates tokens, so that a request with a stale version fails
// without rotating any.
func (h handlers) updateSwarm(ctx context.Context, c *rest.Call) error {
	version, err := c.ObjectVersion()
	if err != nil {
		return err
	}
	var body specUpdate
	if err := c.Decode(&body); err != nil {
		return err
	}
	current, err := h.cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if err != nil {
		return err
	}
	next, err := clusterSpec(body.over(current.GetCluster().GetSpec()), current.GetCluster().GetSpec())
	if err != nil {
		return err
	}
	// Tools send Docker's default for this setting even if the user did not specify it. Drop that value if the
	// cluster's state format cannot store it yet, so that the update does not fail.
	const dockerSlowFollowerEntries = 500
	if !feature.DockerFields.In(current.GetCluster()) && next.GetSlowFollowerEntries() == dockerSlowFollowerEntries {
		next.SlowFollowerEntries = 0
	}
	// Check the state format here to get a clear error. A leader of an older release would report only unknown fields.
	if err := format.Check(current.GetCluster(), next); err != nil {
		return err
	}
	if err := h.putSpec(ctx, version, current.GetCluster().GetSpec(), next, body.CAConfig); err != nil {
		return err
	}
	if c.Bool("rotateManagerUnlockKey") && next.GetAutolock() { // as in Docker, ignored if autolock is off
		if _, err := h.cluster.RotateUnlockKey(ctx, &controlpb.RotateUnlockKeyRequest{}); err != nil {
			return err
		}
	}
	for key, role := range map[string]clusterpb.NodeRole{
		"rotateWorkerToken": clusterpb.NodeRole_NODE_ROLE_WORKER, "rotateManagerToken": clusterpb.NodeRole_NODE_ROLE_MANAGER,
	} {
		if !c.Bool(key) {
			continue
		}
		if _, err := h.cluster.RotateJoinToken(ctx, &controlpb.RotateJoinTokenRequest{Role: role}); err != nil {
			return err
		}
	}
	return c.Status(http.StatusOK)
}
