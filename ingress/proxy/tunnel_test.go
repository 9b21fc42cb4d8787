package proxy

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/dispatcher/mtls/mtlstest"
	"github.com/muster/muster/internal/route/apitunnel"
	callers "github.com/muster/muster/proto/call"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// tunnelSource keeps polling the proxy after the setting is turned off, as a daemon with a pending request does.
type tunnelSource struct {
	socket string
	on     atomic.Bool
}

func (s *tunnelSource) Socket() string        { return s.socket }
func (s *tunnelSource) IsOn() bool            { return s.on.Load() }
func (*tunnelSource) AwaitOn(context.Context) {}

// serveControlPort runs a control port that sends each peer its address.
func serveControlPort(n *node, source apitunnel.Source, identity *mtls.Credentials) {
	port, err := net.Listen("tcp", loopback()+":0")
	if err != nil {
		n.t.Fatal(err)
	}
	settings := mtls.Server{Credentials: mtlstest.Holding(identity).Current, Protocols: map[string]callers.Callers{listen.ProtocolGRPC: callers.Anyone}}
	l := listen.New(apitunnel.Listen(port, source), settings.TLS(), n.cfg.Log)
	calls := l.For(listen.ProtocolGRPC)
	go func() { _ = l.Run(n.t.Context()) }()
	go func() {
		for conn, err := calls.Accept(); err == nil; conn, err = calls.Accept() {
			_, _ = io.WriteString(conn, conn.RemoteAddr().String())
			_ = conn.Close()
		}
	}()
}

func TestAPIOverHTTPS(t *testing.T) {
	n, ca := newNode(t), mtlstest.New(t, "c1")
	n.put(&dispatchpb.MeshHost{Name: "shop.example.org", Routes: []*dispatchpb.MeshRoute{{}}})
	source := &tunnelSource{socket: n.cfg.Socket}
	serveControlPort(n, source, ca.Issue("m1", mtlstest.Manager))
	isServed := func(name string, certificates ...tls.Certificate) bool {
		config := &tls.Config{ServerName: name, NextProtos: []string{listen.ProtocolGRPC}, InsecureSkipVerify: true, Certificates: certificates}
		conn, err := tls.Dial("tcp", n.cfg.HTTPS, config)
		if err != nil {
			return false
		}
		defer conn.Close()
		seen, _ := io.ReadAll(conn)
		return string(seen) == conn.LocalAddr().String()
	}
	if isServed(mtls.ManagerName()) {
		t.Error("the API is served without the setting")
	}
	source.on.Store(true)
	eventually(t, "the control port sees the client's address", func() bool { return isServed(mtls.ManagerName()) })
	if isServed("other.example.org") {
		t.Error("the API is served for another name")
	}
	if isServed(mtls.ManagerName(), ca.Issue("w1", mtlstest.Worker).Certificate) {
		t.Error("a node can connect through the HTTPS port")
	}
}
