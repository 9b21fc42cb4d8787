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

// revokingFinder finds a container only once. If old is set, it rejects check_exec like an older manager.
type revokingFinder struct {
	insidepb.UnimplementedFinderServiceServer
	old    bool
	called atomic.Bool
}

func (f *revokingFinder) FindContainer(_ context.Context, r *insidepb.FindContainerRequest) (*insidepb.FindContainerResponse, error) {
	if f.old && r.GetCheckExec() {
		return nil, errdefs.ErrInvalidArgument.WithMessage("unknown fields")
	}
	if f.called.Swap(true) {
		return nil, errdefs.ErrUnauthenticated.WithMessage("the token was revoked")
	}
	return new(insidepb.FindContainerResponse), nil
}

func TestIdleForwarderExitsAfterRevocation(t *testing.T) {
	t.Parallel()
	for _, old := range []bool{false, true} {
		daemon := clitest.Serve(t, func(s grpc.ServiceRegistrar) { insidepb.RegisterFinderServiceServer(s, &revokingFinder{old: old}) })
		if r := daemon.Run(t, "port-forward", "web", "0:80"); r.Status != 1 || !strings.HasPrefix(r.Out, "Forwarding") || !strings.Contains(r.Err, "revoked") {
			t.Errorf("old manager %t: got %+v", old, r)
		}
	}
}
