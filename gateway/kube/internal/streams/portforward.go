package streams

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"golang.org/x/net/websocket"
	"k8s.io/cri-streaming/pkg/streaming/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
	"k8s.io/streaming/pkg/httpstream/wsstream"

	insidepb "github.com/muster/muster/proto/inside/v1"
)

// tunnelProtocol is the WebSocket protocol whose messages carry a SPDY connection.
const tunnelProtocol = "SPDY/3.1+" + portforward.ProtocolV1Name

// PortForward forwards TCP connections to ports of a pod, over SPDY, SPDY in a WebSocket, or WebSocket channels.
func (h *Handler) PortForward(w http.ResponseWriter, r *http.Request, namespace, name string) error {
	p, err := h.pod(namespace, name)
	if err != nil {
		return err
	}
	ctx, containerID, err := h.locate(r.Context(), p, p.Spec.Containers[0].Name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	forward := forwarder(func(port int32, conn io.ReadWriteCloser) error {
		return forwardPort(ctx, insidepb.NewInsideServiceClient(h.conn), &insidepb.ForwardPortRequest{ContainerId: containerID, Port: uint32(port)}, conn)
	})
	serve := func(w http.ResponseWriter, r *http.Request, options *portforward.V4Options) {
		portforward.ServePortForward(w, r, forward, name, "", options, idleTimeout, creationTimeout, portforward.SupportedProtocols)
	}
	w = &disconnectNotifier{w, cancel}
	if wsstream.IsWebSocketRequestWithTunnelingProtocol(r) {
		websocket.Server{Handshake: selectTunnel, Handler: func(ws *websocket.Conn) {
			ws.PayloadType = websocket.BinaryFrame
			serve(tunnel{ws, make(http.Header)}, spdyRequest(r), nil)
		}}.ServeHTTP(w, r)
		return nil
	}
	// The API's parameter is "ports", but the library expects the name that the kubelet uses.
	query := r.URL.Query()
	query[portforward.PortHeader] = query["ports"]
	r = r.Clone(ctx)
	r.URL.RawQuery = query.Encode()
	options, err := portforward.NewV4Options(r)
	if err != nil {
		return badRequest("%v", err)
	}
	serve(w, r, options)
	return nil
}

func selectTunnel(config *websocket.Config, _ *http.Request) error {
	if !slices.Contains(config.Protocol, tunnelProtocol) {
		return errors.New("the only supported protocol is " + tunnelProtocol)
	}
	config.Protocol = []string{tunnelProtocol}
	return nil
}

// spdyRequest returns the upgrade request that a client would send without the tunnel.
func spdyRequest(r *http.Request) *http.Request {
	inner := r.Clone(r.Context())
	inner.Header = make(http.Header)
	inner.Header.Set(httpstream.HeaderConnection, httpstream.HeaderUpgrade)
	inner.Header.Set(httpstream.HeaderUpgrade, spdy.HeaderSpdy31)
	inner.Header.Set(httpstream.HeaderProtocolVersion, portforward.ProtocolV1Name)
	return inner
}

// forwarder implements [portforward.PortForwarder]. It ignores the library's context, because that context does not
// identify the user.
type forwarder func(port int32, conn io.ReadWriteCloser) error

// PortForward forwards one connection.
func (f forwarder) PortForward(_ context.Context, _, _ string, port int32, conn io.ReadWriteCloser) error {
	return f(port, conn)
}

// forwardPort copies data in both directions, until the pod closes its side.
func forwardPort(ctx context.Context, api insidepb.InsideServiceClient, first *insidepb.ForwardPortRequest, conn io.ReadWriteCloser) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := api.ForwardPort(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(first) // Recv reports the cause of a failure
	go func() {
		if pump(conn, func(data []byte) error { return stream.Send(&insidepb.ForwardPortRequest{Data: data}) }) == nil {
			_ = stream.CloseSend() // always nil
		}
	}()
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) || response.GetEof() {
			return nil // kubectl closes the local connection as soon as this direction ends
		} else if err != nil {
			return err
		}
		if _, err := conn.Write(response.GetData()); err != nil {
			return nil // the client has closed this connection; an error would end all of its forwarding
		}
	}
}
