package volume

import (
	"context"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/call"
	raftpb "github.com/muster/muster/proto/raft/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestOnlyAdminsSeeContainerNames(t *testing.T) {
	store := apitest.New(t)
	for _, text := range []string{
		`create_cluster{id:"c" format:2}`, `put_node{id:"n"}`, `observe_node{id:"n" status{state:STATE_READY} volumes{volumes{spec{name:"data"}}}}`,
		`put_user{user{name:"ann" grants{role:ROLE_ADMIN} credentials{id:"admin"}}}`, `put_user{user{name:"bob" grants{role:ROLE_DEPLOYER} credentials{id:"deployer"}}}`,
	} {
		change := new(raftpb.Change)
		if err := prototext.Unmarshal([]byte(text), change); err != nil {
			t.Fatal(err)
		}
		store.Commit(change)
	}
	invoker := func(_ context.Context, _ string, _, reply any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
		if r, ok := reply.(*standalonepb.GetLocalVolumeResponse); ok {
			r.Volume = &standalonepb.LocalVolume{Containers: []string{"payroll"}}
		}
		return nil
	}
	dial := func(id, _ string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///"+id, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(invoker))
	}
	for credential, named := range map[string]bool{"": true, "admin": true, "deployer": false} {
		err := CheckContainers(call.NewContext(t.Context(), call.Principal{CredentialID: credential}), store.State(), dial, "data")
		if !errdefs.IsFailedPrecondition(err) || strings.Contains(err.Error(), "payroll") != named {
			t.Errorf("credential %q: %v", credential, err)
		}
	}
}
