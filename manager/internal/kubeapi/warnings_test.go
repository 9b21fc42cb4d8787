package kubeapi

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/apitest"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

func TestNewPortOfABalancerWarnsIfItIsInUse(t *testing.T) {
	f := newFixture(t)
	for _, text := range []string{`put_node{id:"n"}`, `observe_node{id:"n" status{state:STATE_READY}}`} {
		change := new(raftpb.Change)
		if err := prototext.Unmarshal([]byte(text), change); err != nil {
			t.Fatal(err)
		}
		f.Commit(change)
	}
	respond := func(_ context.Context, _ string, _, reply any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
		return prototext.Unmarshal([]byte(`conflicting_ports:"8080/tcp"`), reply.(proto.Message))
	}
	server := &Server{Store: f.Store, Node: func(string, string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///n", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(respond))
	}}
	isConflict := func(w *controlpb.Warning) bool { return w.GetCode() == "port-in-use" }
	for _, isNew := range []bool{true, false} {
		request := f.request(`balancers{name:"web" network:"kubernetes" selector{} ports{port:80 target:80 published{port:8080}}}`)
		r, err := server.WriteDocuments(apitest.Request(t, id.New()), request)
		if err != nil || slices.ContainsFunc(r.GetWarningDetails(), isConflict) != isNew {
			t.Errorf("got %q, %v, want a warning about the port: %t", r.GetWarnings(), err, isNew)
		}
	}
}
