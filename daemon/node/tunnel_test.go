package node

import (
	"net"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/route/apitunnel"
	capb "github.com/muster/muster/proto/ca/v1"
)

// methodStream is the stream of a call to a method.
type methodStream struct {
	grpc.ServerTransportStream
	method string
}

func (s methodStream) Method() string { return s.method }

func TestJoinTokensDoNotWorkOnTheHTTPSPort(t *testing.T) {
	port := controlPort{&member{holder: new(mtls.Holder)}}
	for _, tt := range []struct {
		local    net.Addr
		method   string
		isDenied bool
	}{
		{apitunnel.Addr{}, capb.CAService_IssueNodeCertificate_FullMethodName, true},
		{apitunnel.Addr{}, capb.CAService_GetRootCA_FullMethodName, false},
		{&net.TCPAddr{Port: 443}, capb.CAService_IssueNodeCertificate_FullMethodName, false},
	} {
		ctx := peer.NewContext(t.Context(), &peer.Peer{LocalAddr: tt.local})
		_, err := port.peer(grpc.NewContextWithServerTransportStream(ctx, methodStream{method: tt.method}))
		if errdefs.IsPermissionDenied(err) != tt.isDenied {
			t.Errorf("%s at %T: got %v", tt.method, tt.local, err)
		}
	}
}
