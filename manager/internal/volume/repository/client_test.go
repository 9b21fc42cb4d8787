package repository

import (
	"errors"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The kind selects the gRPC code of a restore request, and decides whether a transfer is repeated.
func TestErrorOfANodeKeepsItsKind(t *testing.T) {
	n := &clusterpb.Node{Description: &clusterpb.NodeDescription{Hostname: "w1"}}
	for _, kind := range []error{errdefs.ErrUnavailable, errdefs.ErrInvalidArgument, errdefs.ErrUnknown} {
		c := &Client{Dial: func(string, string) (*grpc.ClientConn, error) { return nil, kind }}
		if _, err := c.List(t.Context(), n, nil); !errors.Is(errdefs.Resolve(err), kind) || err.Error() != "node w1: "+kind.Error() {
			t.Errorf("got %v, want the kind %q", err, kind)
		}
	}
}
