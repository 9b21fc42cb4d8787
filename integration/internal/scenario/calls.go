package scenario

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/manager/ca"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// ForEachMethod calls f with the full name of every method that has a rule.
func ForEachMethod(f func(name string, rule call.Rule)) {
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				name := "/" + string(service.FullName()) + "/" + string(service.Methods().Get(j).Name())
				if rule, ok := call.Lookup(name); ok {
					f(name, rule)
				}
			}
		}
		return true
	})
}

// CallMethod calls any method that takes a single request.
func CallMethod(ctx context.Context, conn grpc.ClientConnInterface, method string, request proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	// Sending fails if the response arrived first; RecvMsg returns the reason.
	_ = errors.Join(stream.SendMsg(request), stream.CloseSend())
	return stream.RecvMsg(&emptypb.Empty{})
}

// Invoke calls any method with an empty message.
func Invoke(ctx context.Context, conn *grpc.ClientConn, method string) error {
	return CallMethod(ctx, conn, method, &emptypb.Empty{})
}

// WorkerJoinRequest returns a join request with the cluster's worker token.
func WorkerJoinRequest(c *cluster.Cluster) *nodepb.JoinClusterRequest {
	return &nodepb.JoinClusterRequest{Token: c.Tokens.Worker}
}

// Issue creates a certificate signed by the cluster's root.
func Issue(t *testing.T, c *cluster.Cluster, nodeID string, role clusterpb.NodeRole) *mtls.Credentials {
	t.Helper()
	st := c.State()
	issued, err := ca.AuthorityOf(st.Cluster(), st.Secrets()).Issue(t.Context(), nodeID, role)
	if err != nil {
		t.Fatal(err)
	}
	return issued
}
