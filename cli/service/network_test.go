package service_test

import (
	"context"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/clitest"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/docker/dockertest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// networks is a fake with one network, which has the name "back" and the ID "b1".
type networks struct {
	controlpb.UnimplementedNetworkServiceServer
}

// GetNetwork finds the network by name or ID.
func (networks) GetNetwork(_ context.Context, r *controlpb.GetNetworkRequest) (*controlpb.GetNetworkResponse, error) {
	if r.GetNetwork() != "b1" && r.GetNetwork() != "back" {
		return nil, errdefs.ErrNotFound.WithMessage("no network")
	}
	return &controlpb.GetNetworkResponse{Network: &clusterpb.Network{Id: "b1", Spec: &clusterpb.NetworkSpec{Name: "back"}}}, nil
}

// TestNetworkRemoveAcceptsNameOrID checks that --network-rm accepts the network's name or ID.
func TestNetworkRemoveAcceptsNameOrID(t *testing.T) {
	m := &manager{service: dockertest.Everything()}
	d := clitest.Serve(t, func(r grpc.ServiceRegistrar) {
		controlpb.RegisterServiceServiceServer(r, m)
		controlpb.RegisterNetworkServiceServer(r, networks{})
	})
	for _, name := range []string{"back", "b1"} {
		r := d.Run(t, "service", "update", "-d", "--network-rm", name, "web")
		left := m.updates[len(m.updates)-1].GetSpec().GetTask().GetNetworks()
		if r.Status != command.ExitOK || len(left) != 1 || left[0].GetNetwork() != "front" {
			t.Errorf("%s: %+v, remaining networks %v", name, r, left)
		}
	}
	if r := d.Run(t, "service", "update", "-d", "--network-rm", "bank", "web"); r.Status != command.ExitFailure || len(m.updates) != 2 {
		t.Errorf("%+v after %d updates, want a failure and no third update", r, len(m.updates))
	}
}
