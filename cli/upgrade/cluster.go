package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/muster/muster/cli/command"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

// cluster has the clients that an upgrade uses.
type cluster struct {
	settings controlpb.ClusterServiceClient
	nodes    controlpb.NodeServiceClient
	services controlpb.ServiceServiceClient
	tasks    controlpb.TaskServiceClient
	health   quorumpb.HealthServiceClient
	leader   quorumpb.LeaderServiceClient
	programs upgradepb.ProgramServiceClient
	formats  upgradepb.FormatServiceClient
}

func connect(env *command.Env) (*cluster, error) {
	conn, err := env.Control()
	if err != nil {
		return nil, err
	}
	return &cluster{
		controlpb.NewClusterServiceClient(conn), controlpb.NewNodeServiceClient(conn),
		controlpb.NewServiceServiceClient(conn), controlpb.NewTaskServiceClient(conn),
		quorumpb.NewHealthServiceClient(conn), quorumpb.NewLeaderServiceClient(conn),
		upgradepb.NewProgramServiceClient(conn), upgradepb.NewFormatServiceClient(conn),
	}, nil
}

func (c *cluster) node(ctx context.Context, name string) (*clusterpb.Node, error) {
	r, err := c.nodes.GetNode(ctx, &controlpb.GetNodeRequest{Node: name})
	return r.GetNode().GetNode(), err
}

// checkManagers returns the report of "swarm health", or the first error of the managers. Faults of the data path
// and of routes do not count: they do not make a restart unsafe, and the upgrade may be their fix.
func (c *cluster) checkManagers(ctx context.Context) (*quorumpb.GetHealthResponse, error) {
	h, err := c.health.GetHealth(ctx, &quorumpb.GetHealthRequest{})
	for _, p := range h.GetProblems() {
		if !p.GetWarning() && p.GetCheck() < quorumpb.Problem_CHECK_NODE {
			return nil, fmt.Errorf("the cluster is not healthy: %s", p.GetMessage())
		}
	}
	return h, err
}

// checkReady returns an error that describes why a node is not ready.
func checkReady(n *clusterpb.Node) error {
	if lifecycle.Well(n) {
		return nil
	}
	text := "it is " + strings.ToLower(strings.TrimPrefix(n.GetStatus().GetState().String(), "STATE_"))
	if reason := n.GetStatus().GetMessage(); reason != "" {
		text += " (" + reason + ")"
	}
	return errors.New(text)
}
