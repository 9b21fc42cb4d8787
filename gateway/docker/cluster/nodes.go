package cluster

import (
	"context"
	"net/http"
	"slices"

	"github.com/muster/muster/client"
	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func (h handlers) listNodes(ctx context.Context, c *rest.Call) error {
	known := filter.Nodes()
	filters, err := rest.FiltersOf(c, known)
	if err != nil {
		return err
	}
	nodes, err := client.ListNodes(ctx, h.nodes)
	if err != nil {
		return err
	}
	convert, err := h.nodeConverter(ctx)
	if err != nil {
		return err
	}
	nodes = slices.DeleteFunc(nodes, func(v *controlpb.NodeView) bool { return !filter.Selected(known, filters, v) })
	return rest.List(c, nodes, convert)
}

func (h handlers) inspectNode(ctx context.Context, c *rest.Call) error {
	r, err := h.nodes.GetNode(ctx, &controlpb.GetNodeRequest{Node: c.Name})
	if err != nil {
		return rest.Missing(err, "node", c.Name)
	}
	convert, err := h.nodeConverter(ctx)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, convert(r.GetNode()))
}

// nodeConverter returns a converter that adds each node's trusted root CA, which "docker node ls" compares with the
// cluster's root CA. A worker is not allowed to query the root CA, so on a worker the converter omits the CA.
func (h handlers) nodeConverter(ctx context.Context) (func(*controlpb.NodeView) docker.Node, error) {
	r, err := h.cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
	if call.IsOnWorker(err) {
		return engineNode, nil
	}
	if err != nil {
		return nil, err
	}
	return func(v *controlpb.NodeView) docker.Node {
		n := engineNode(v)
		n.Description.TLSInfo = docker.NodeTLSInfo(r.GetCluster(), v.GetNode())
		return n
	}, nil
}

// engineNode reports the same engine version as the node's /version and /info.
func engineNode(v *controlpb.NodeView) docker.Node {
	n := docker.NodeOf(v)
	if e := &n.Description.Engine; e.EngineVersion != "" {
		e.EngineVersion, e.MusterVersion = docker.EngineVersion, e.EngineVersion
	}
	return n
}

func (h handlers) updateNode(ctx context.Context, c *rest.Call) error {
	version, err := c.ObjectVersion()
	if err != nil {
		return err
	}
	var body *docker.NodeSpec
	if err := c.Decode(&body); err != nil {
		return err
	}
	if body == nil {
		return rest.Invalidf("the body must be the node's Spec")
	}
	r, err := h.nodes.GetNode(ctx, &controlpb.GetNodeRequest{Node: c.Name})
	if err != nil {
		return rest.Missing(err, "node", c.Name)
	}
	current := r.GetNode().GetNode()
	next, err := nodeSpec(*body, current)
	if err != nil {
		return err
	}
	if next.GetName() != "" {
		cluster, err := h.cluster.GetCluster(ctx, &controlpb.GetClusterRequest{})
		if err != nil {
			return err
		}
		if !feature.DockerFields.In(cluster.GetCluster()) {
			// Drop the node's name, because the cluster's state format cannot store it yet. That is harmless, because
			// muster's behavior does not depend on this field.
			next.Name = ""
		}
	}
	if _, err := h.nodes.UpdateNode(ctx, &controlpb.UpdateNodeRequest{Node: current.GetId(), Version: version, Spec: next}); err != nil {
		return rest.SwarmError(err, "node", c.Name)
	}
	return c.Status(http.StatusOK)
}

func (h handlers) removeNode(ctx context.Context, c *rest.Call) error {
	if _, err := h.nodes.RemoveNode(ctx, &controlpb.RemoveNodeRequest{Node: c.Name, Force: c.Bool("force")}); err != nil {
		return rest.SwarmError(err, "node", c.Name)
	}
	return c.Status(http.StatusOK)
}
