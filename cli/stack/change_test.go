package stack

import (
	"context"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/muster/muster/cli/command"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// concurrentDeployConn simulates managers whose stack gains a revision on every request.
type concurrentDeployConn struct {
	grpc.ClientConnInterface
	revision uint64
}

func (o *concurrentDeployConn) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	o.revision++
	reply.(*controlpb.GetStackResponse).Stack = &controlpb.StackView{Stack: &clusterpb.Stack{Revisions: []*clusterpb.StackRevision{{Number: o.revision}}}}
	return nil
}

func TestSupersededDeployFails(t *testing.T) {
	managers := new(concurrentDeployConn)
	env := &command.Env{Out: io.Discard, Err: io.Discard, Control: func() (grpc.ClientConnInterface, error) { return managers, nil }}
	err := new(changeOptions).reportAndWait(t.Context(), env, "shop", &controlpb.StackPlan{Revision: 1})
	if err == nil || !strings.Contains(err.Error(), "revision 1 was superseded by revision 2") {
		t.Errorf("got %v", err)
	}
}
