package inside_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/cli/clitest"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// revokingFinder finds a container only once.
type revokingFinder struct {
	insidepb.UnimplementedFinderServiceServer
	called atomic.Bool
}

func (f *revokingFinder) FindContainer(context.Context, *insidepb.FindContainerRequest) (*insidepb.FindContainerResponse, error) {
	if f.called.Swap(true) {
		return nil, errdefs.ErrUnauthenticated.WithMessage("the token was revoked")
	}
	return new(insidepb.FindContainerResponse), nil
}

func TestIdleForwarderExitsAfterRevocation(t *testing.T) {
	t.Parallel()
	daemon := clitest.Serve(t, func(s grpc.ServiceRegistrar) { insidepb.RegisterFinderServiceServer(s, new(revokingFinder)) })
	if r := daemon.Run(t, "port-forward", "web", "0:80"); r.Status != 1 || !strings.HasPrefix(r.Out, "Forwarding") || !strings.Contains(r.Err, "revoked") {
		t.Errorf("got %+v", r)
	}
}
