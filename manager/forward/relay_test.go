package forward

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/rpcerror"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// startRelay starts a node's server, which treats peer as its caller. The server responds to every call with an error
// that names the node and the caller.
func startRelay(t *testing.T, self string, peer call.Principal, dial func(string, string) (*grpc.ClientConn, error)) *grpc.ClientConn {
	t.Helper()
	handler := func(_ any, s grpc.ServerStream) error {
		if self == "wedged" {
			<-t.Context().Done()
		}
		return errors.New(self + " answers " + call.From(s.Context()).String())
	}
	r := Relay{
		Self: self, Dial: dial,
		Inside: serve(t, func(*grpc.Server) {}, append(mtls.Gate{Peer: call.Forwarded}.ServerOptions(), grpc.UnknownServiceHandler(handler))...),
		Find: func(id string) (*clusterpb.Node, error) {
			if id == "unknown" {
				return nil, errdefs.ErrNotFound
			}
			return &clusterpb.Node{Description: &clusterpb.NodeDescription{Hostname: id, ControlAddr: "192.0.2.7:2377"}}, nil
		},
	}
	gate := mtls.Gate{Peer: func(context.Context) (call.Principal, error) { return peer, nil }}
	opts := append(rpcerror.ServerOptions(), gate.ServerOptions()...)
	return serve(t, func(*grpc.Server) {}, append(opts, grpc.ForceServerCodecV2(Codec()), grpc.UnknownServiceHandler(r.Handler(nil)))...)
}

func TestRelay(t *testing.T) {
	user := managerPeer
	user.NodeID = "laptop"
	for target, want := range map[string]string{
		"":         "m2 answers manager laptop",
		"m2":       "m2 answers manager laptop",
		"w1":       "w1 answers manager laptop",
		"w2":       `a call for node "w2" was relayed to node w1`,
		"wedged":   "node wedged: ",
		"unknown":  "not found",
		"silent":   "node silent at 192.0.2.7:2377: no response within 3s",
		"refusing": "node refusing: connection refused",
	} {
		synctest.Test(t, func(t *testing.T) {
			w1 := startRelay(t, "w1", managerPeer, nil)
			conns := map[string]*grpc.ClientConn{"w1": w1, "w2": w1, "wedged": startRelay(t, "wedged", managerPeer, nil)}
			m2 := startRelay(t, "m2", user, func(id, addr string) (*grpc.ClientConn, error) {
				if conn := conns[id]; conn != nil {
					return conn, nil
				}
				return grpc.NewClient("passthrough:"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
					grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
						if id == "silent" {
							<-ctx.Done()
						}
						return nil, errors.New("connection refused")
					}))
			})
			_, err := nodepb.NewTraceServiceClient(m2).FindListeners(call.To(t.Context(), target), &nodepb.FindListenersRequest{})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("to %q: %v, want %q", target, err, want)
			}
		})
	}
}
