package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"

	"github.com/containerd/containerd/v2/defaults"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/util/grpcerrors"
	"github.com/moby/moby/api/types/common"
	"google.golang.org/grpc"

	"github.com/muster/muster/gateway/docker/rest"
)

// diskFull starts the message of an error that a full disk caused.
const diskFull = `the disk of this node is full; free space with "muster builder prune" or "muster system prune"`

// explain adds the remedy to an error that a full disk caused. containerd reports that condition only as text.
func explain(err error) error {
	if err == nil || !strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), diskFull) {
		return err
	}
	return fmt.Errorf("%s: %w", diskFull, err)
}

// newGRPCServer returns a server for BuildKit's API. Its errors carry BuildKit's details, such as the Dockerfile line.
func newGRPCServer(more []grpc.ServerOption) *grpc.Server {
	explainErrors := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		resp, err := handle(ctx, request)
		return resp, explain(err)
	}
	return grpc.NewServer(append([]grpc.ServerOption{
		grpc.ChainUnaryInterceptor(grpcerrors.UnaryServerInterceptor, explainErrors),
		grpc.StreamInterceptor(grpcerrors.StreamServerInterceptor),
		grpc.MaxRecvMsgSize(defaults.DefaultMaxRecvMsgSize), grpc.MaxSendMsgSize(defaults.DefaultMaxSendMsgSize),
		grpc.WaitForHandlers(true),
	}, more...)...)
}

// routes returns the handler for the Engine API's build operations.
func routes(builds *buildAPI, sessions *session.Manager, upgrades *upgradeListener) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /build", handler(builds.build))
	mux.Handle("POST /build/cancel", handler(builds.cancel))
	mux.Handle("POST /grpc", handler(upgrades.upgrade))
	mux.Handle("POST /session", handler(func(w http.ResponseWriter, r *http.Request) error {
		if err := sessions.HandleHTTPRequest(r.Context(), w, r); err != nil {
			return rest.Invalidf("%v", err)
		}
		return nil
	}))
	return mux
}

// handler serves a request. It may return an error only if it has not started to write the response.
type handler func(http.ResponseWriter, *http.Request) error

// ServeHTTP implements http.Handler.
func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h(w, r); err != nil {
		e := rest.ErrorOf(explain(err))
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(e.Status)
		_ = json.NewEncoder(w).Encode(common.ErrorResponse{Message: e.Message}) // fails only if the client is gone
	}
}

// upgradeListener passes the connections of POST /grpc to the gRPC server. That is faster than grpc.Server.ServeHTTP.
type upgradeListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newUpgradeListener(addr net.Addr) *upgradeListener {
	return &upgradeListener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *upgradeListener) upgrade(w http.ResponseWriter, r *http.Request) error {
	if protocol := r.Header.Get("Upgrade"); protocol != "h2c" {
		return rest.Invalidf("the Upgrade header must be h2c, not %q", protocol)
	}
	// Discard the read buffer. It is empty, because the Engine API gateway sends no data before it gets the response.
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n") // gRPC detects a closed connection
	select {
	case l.conns <- conn:
	case <-l.closed:
		_ = conn.Close()
	}
	return nil
}

// Accept implements net.Listener.
func (l *upgradeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *upgradeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *upgradeListener) Addr() net.Addr { return l.addr }
