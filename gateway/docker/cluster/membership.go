package cluster

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/proto/call"
	nodepb "github.com/muster/muster/proto/node/v1"
)

func (h handlers) initSwarm(ctx context.Context, c *rest.Call) error {
	var body swarm.InitRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	request, err := initRequest(body)
	if err != nil {
		return err
	}
	if !body.ForceNewCluster {
		if err := h.checkNotMember(ctx); err != nil {
			return err
		}
	}
	r, err := h.local.InitCluster(ctx, request)
	if err != nil {
		return err
	}
	if body.ForceNewCluster && request.GetSpec().GetAutolock() {
		// Enable autolock separately, because a forced init keeps the cluster's old settings.
		if err := h.turnAutolockOn(ctx); err != nil {
			return err
		}
	}
	return c.JSON(http.StatusOK, r.GetNodeId())
}

// join tries each manager in turn until one responds.
func (h handlers) join(ctx context.Context, c *rest.Call) error {
	var body swarm.JoinRequest
	if err := c.Decode(&body); err != nil {
		return err
	}
	if len(body.RemoteAddrs) == 0 {
		return rest.Invalidf("at least 1 RemoteAddr is required to join")
	}
	if body.JoinToken == "" {
		return rest.Invalidf(`a join token is necessary to join this swarm: run "docker swarm join-token worker" on a manager`)
	}
	availability, err := availabilityOf(body.Availability)
	if err != nil {
		return err
	}
	if err := h.checkNotMember(ctx); err != nil {
		return err
	}
	for _, addr := range body.RemoteAddrs {
		_, err = h.local.JoinCluster(ctx, &nodepb.JoinClusterRequest{
			RemoteAddr: addr, Token: body.JoinToken, Availability: availability,
			AdvertiseAddr: body.AdvertiseAddr, ListenAddr: body.ListenAddr, DataPathAddr: body.DataPathAddr,
		})
		if !errdefs.IsUnavailable(err) && !errdefs.IsDeadlineExceeded(err) {
			break
		}
	}
	if err != nil {
		return err
	}
	return c.Status(http.StatusOK)
}

// checkNotMember fails if the node is already in a cluster. The daemon checks this too, but scripts
// match on Docker's error message.
func (h handlers) checkNotMember(ctx context.Context) error {
	status, err := h.local.GetStatus(ctx, &nodepb.GetStatusRequest{})
	if status.GetNodeId() != "" {
		return rest.Errorf(http.StatusServiceUnavailable, `This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.`)
	}
	return err
}

func (h handlers) leave(ctx context.Context, c *rest.Call) error {
	_, err := h.local.LeaveCluster(ctx, &nodepb.LeaveClusterRequest{Force: c.Bool("force")})
	if call.IsNoCluster(err) {
		return rest.Errorf(http.StatusServiceUnavailable, "This node is not part of a swarm")
	}
	if errdefs.IsFailedPrecondition(err) && !c.Bool("force") { // use Docker's status for a manager that cannot leave
		return rest.Errorf(http.StatusServiceUnavailable, "%s", rest.ErrorOf(err).Message)
	}
	if err != nil {
		return err
	}
	return c.Status(http.StatusOK)
}
