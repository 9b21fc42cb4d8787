package backup

import (
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestUnreachableNodeIsNotTakenForAnElection(t *testing.T) {
	s := &Scheduler{nodes: &repository.Client{Dial: func(string, string) (*grpc.ClientConn, error) {
		return nil, errdefs.ErrUnavailable.WithMessage("connection refused")
	}}}
	_, err := s.list(t.Context(), &clusterpb.Node{Description: &clusterpb.NodeDescription{Hostname: "w1"}}, nil)
	if !errdefs.IsFailedPrecondition(err) || errdefs.IsUnavailable(err) || err.Error() != "node w1: connection refused" {
		t.Errorf("got %v, want a failed precondition that names the node", err)
	}
}
