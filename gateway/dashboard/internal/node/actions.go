package node

import (
	"cmp"
	"context"
	"net/url"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func setAvailability(ctx context.Context, req *ui.Request, form url.Values) (string, error) {
	availability, err := ui.Field(form, "availability", flags.Availability)
	if err != nil {
		return "", err
	}
	read := func() (*clusterpb.Node, error) {
		r, err := req.Nodes().GetNode(ctx, &controlpb.GetNodeRequest{Node: req.Name})
		return r.GetNode().GetNode(), err
	}
	return "", client.Update(ctx, read, func(n *clusterpb.Node) error {
		next := cmp.Or(n.GetSpec(), &clusterpb.NodeSpec{})
		next.Availability = availability
		_, err := req.Nodes().UpdateNode(ctx, &controlpb.UpdateNodeRequest{Node: n.GetId(), Version: n.GetVersion(), Spec: next})
		return err
	})
}
