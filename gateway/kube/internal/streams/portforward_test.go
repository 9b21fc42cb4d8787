package streams

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"golang.org/x/net/websocket"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// ForwardPort echoes its input on port 7, sends a greeting on port 21, and fails on other ports.
func (*fakeNodes) ForwardPort(stream insidepb.InsideService_ForwardPortServer) error {
	switch first, _ := stream.Recv(); first.GetPort() {
	case 7:
		for input, err := stream.Recv(); err == nil; input, err = stream.Recv() {
			_ = stream.Send(&insidepb.ForwardPortResponse{Data: input.GetData()})
		}
		_ = stream.Send(&insidepb.ForwardPortResponse{Eof: true})
		<-stream.Context().Done()
		return nil
	case 21:
		_ = stream.Send(&insidepb.ForwardPortResponse{Data: []byte("hello from ")})
		return stream.Send(&insidepb.ForwardPortResponse{Data: []byte(first.GetContainerId())})
	}
	return errDenied
}

func TestPortForwardOverChannels(t *testing.T) {
	base, _ := serve(t)
	// Each port has a channel for data and one for errors. Both start with the port's number.
	got := exchange(t, dial(t, base+"/web/portforward?ports=21,22", protocolV4))
	if got[0] != "\x15\x00hello from web" || got[1] != "\x15\x00" || !strings.Contains(got[3], "denied") {
		t.Errorf("got %q, want a greeting from the first port and an error for the second", got)
	}
}

func TestPortForwardThroughATunnel(t *testing.T) {
	base, _ := serve(t)
	conn, err := spdy.NewClientConnection(dial(t, base+"/web/portforward", tunnelProtocol))
	kubetest.Must(t, err)
	defer conn.Close()
	open := func(kind string) httpstream.Stream {
		stream, err := conn.CreateStream(http.Header{"Streamtype": {kind}, "Port": {"7"}, "Requestid": {"1"}})
		kubetest.Must(t, err)
		return stream
	}
	open("error")
	data := open("data")
	_, err = io.WriteString(data, "ping")
	kubetest.Must(t, errors.Join(err, data.Close()))
	echo, err := io.ReadAll(data)
	kubetest.Must(t, err)
	kubetest.Equal(t, "echo", string(echo), "ping")
	kubetest.Equal(t, "another protocol fails", selectTunnel(&websocket.Config{Protocol: []string{"SPDY/3.1+other"}}, nil) != nil, true)
}

func TestInvalidUpgradesAreRejected(t *testing.T) {
	base, _ := serve(t)
	_, err := websocket.Dial(strings.Replace(base, "http", "ws", 1)+"/web/portforward?ports=http", protocolV4, base)
	kubetest.Equal(t, "a named port fails", strings.Contains(fmt.Sprint(err), websocket.ErrBadStatus.Error()), true)
	_, _, err = (&disconnectNotifier{ResponseWriter: httptest.NewRecorder()}).Hijack()
	kubetest.Equal(t, "a connection without upgrades fails", errors.Is(err, http.ErrNotSupported), true)
}
